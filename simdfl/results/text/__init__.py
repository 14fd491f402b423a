"""Results in words and in tables of text; charts are in ``report``.

* ``first_screen``, ``sweep_screen``, ``next_steps``: the short summaries of the commands, and what to type next
* ``guarantee``: the sentence with which summary and report open
* ``headline``: a run's finding and cost, at the top of summary and report
* ``answers``, ``cleanness``: the four answers with which a run's report opens; whether its model is clean
* ``summary``: the full summary, from ``run_sentences``, ``bottleneck`` and ``privacy``
* ``run_sheets``, ``model_sheets``, ``sweep_sheets``: the shown tables of a run, of its model, and of a sweep
* ``data_sheet``: the tables of a run's data and of its recipe
* ``sweep_findings``, ``sweep_troubles``: the answers with which a sweep's report opens; which runs went wrong
* ``effect_sentences``: the sentences of those answers
* ``worst_cases``: a sweep's defences, each under its worst attack
* ``html``, ``latex``, ``plain_text``: rendering

It may import its parent's modules, and what these may; of the packages beside it, only ``metrics``, ``replay``,
``storage`` and ``sweeps``.
"""
