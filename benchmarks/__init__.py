"""What measures and draws the manual's results. It is not installed, so run it in the root of a clone.

* ``python -m benchmarks.figures NAME`` computes a figure, and fills in its page.
* ``python -m benchmarks.live_comparison`` compares simulated runs with runs in real processes.
* ``python -m benchmarks.text_classification FOLDER`` compares the defaults for texts with scikit-learn.
* ``python -m benchmarks.default_rates`` trains with each default recipe.
* ``python -m benchmarks.overlap`` measures what overlap saves in time, and costs in steps.
* ``python -m benchmarks.lesson_ranges`` checks the numbers that the lab's lessons quote.

``measured_steps``, ``measured_flows`` and ``published_rounds`` simulate the measurements in ``data``. The scripts
that time simdfl itself are in ``tests/benchmarks``.
"""

import simdfl  # noqa: F401  # it configures NumPy and JAX, so it must be imported before them
