"""What the code of each notice means, by subject. ``docs/reference/notice-codes.md`` is generated from this.

A code keeps its spelling and meaning, while the sentences that carry it may change.
"""

from __future__ import annotations

_SETTINGS = {
    "after_end": "An attack, a fault or another scheduled event was to begin after the end of the run.",
    "idle_behaviour": "An attack or a fault has no effect in this protocol.",
    "inert_key": "The protocol or other settings leave a key without effect.",
    "inexact_name": "A name from a paper is read as a registered name that does not do quite the same.",
    "never_acted": "An attack or a fault found no occasion to act.",
    "not_assembled": "`simdfl run --show` left a part of the scenario unchecked.",
    "old_value": "A value from an earlier release is read as its successor.",
    "other": "The notice was given no code: it is your own, or was stored before release 0.5.0.",
    "peers_by_index": "A peer's number in the scenario counts from 0, but is also another peer's name.",
    "pinned_value": "A value that the scenario states overrides or undercuts a change to another key.",
    "removed_key": "A key from an earlier release has been removed or replaced.",
    "shipped_file": "A file was not found, so the shipped file of that name is used.",
    "unscheduled": "The fault `slow_link` acts in all steps, whatever its schedule says.",
    "unused_in_run": "A key could have had an effect, but this run gave it no occasion.",
    "unused_parameter": "A parameter has no effect on this data set, model or graph.",
}

_DATA = {
    "array_sites": "The named arrays of a file are taken for sites, and all are trained on.",
    "bytes_scaled": "The images hold bytes, which are divided by 255.",
    "bytes_unscaled": "The samples may be pixels from 0 to 255, and are not scaled.",
    "channels_first": "The samples are taken for images with their channels first.",
    "channels_unclear": "The channels of images may be on another axis than the one that is taken for them.",
    "columns_joined": "A column of arrays is joined with other columns into one row.",
    "constant_inputs": "No input varies by 0.01, or by 1 % of its magnitude, among the samples of a split.",
    "empty_classes": "Some of the model's classes have no sample.",
    "empty_records": "Records without text are left out.",
    "empty_users": "Users without samples are left out.",
    "extra_columns": "Columns that the first training table lacks are left out.",
    "folder_sites": "Folders of images are taken for sites, not for classes.",
    "header_guessed": "simdfl has guessed whether a table's first row is its header.",
    "held_out": "No test data were given, so some samples are held out for testing.",
    "input_note": "A reader has assumed something about your table, text or graph, or has left a part out.",
    "json_as_prose": "A JSON file is read as plain text, with its syntax.",
    "labels_numbered": "The labels were turned into classes numbered from 0.",
    "large_values_unscaled": "The samples have large values, and are not scaled.",
    "loader_read_once": "A `DataLoader`'s batch size, order and sampling weights have no effect.",
    "masks_or_dates": "Columns of masks or dates are left out, or dates are the only features.",
    "mixed_scales": "Some sites or splits hold values from 0 to 1, and others far larger ones.",
    "only_row_numbers": "The only features seem to number the rows.",
    "pair_as_test_set": "The second of a data set's two parts is taken for the test set, not for a site.",
    "read_as_site": "`val` or `dev` is taken for a part of a site's name, so its rows are trained on.",
    "samples_unseeded": "A data set draws from a generator of its own, which simdfl cannot seed.",
    "short_text": "The text has fewer samples than were asked for.",
    "split_roles": "The notice says which named splits are trained on, and which are tested on.",
    "target_standardised": "The target of a regression is standardised for training.",
    "test_in_training": "Far more test samples also occur in training than chance explains.",
    "test_name_trained": "A file that is named like test data is trained on, as its key names a site.",
    "tested_on_training": "The test file is among the training files.",
    "transform_frozen": "A data set's random transform is drawn once for each sample, and not for each batch.",
    "truncated_file": "A table's last cell suggests that the file is cut short.",
    "unlabelled_rows": "Rows without a label are left out.",
    "unmatched_test_data": "Some test data bear the name of no site.",
    "unseen_labels": "Some test samples have labels that no training sample has.",
    "untested_sites": "Some sites have no test data, and so no accuracy.",
    "unused_splits": "Some splits of the data set are left out.",
    "values_imputed": "Missing values are replaced by their column's mean.",
}

_PARTITIONS = {
    "empty_shards": "Some peers drew no sample, and were given a single one.",
    "listed_rows_lost": "Some rows that a partition lists are held out for testing, or have no label.",
    "lists_in_order": "Named lists of rows go to the peers in the order in which they were given.",
    "unassigned_samples": "Some training samples belong to no peer.",
    "users_in_order": "The data's users are not named like the graph's nodes, and are placed in order.",
    "users_merged": "There are more users than peers, so a peer gets several.",
}

_TRAINING = {
    "cost_profile": "Sizes and durations are those of a nominal model, while a small stand-in learns.",
    "default_local_optimiser": "Local steps use their default optimiser, not `learning.optimiser`.",
    "default_outer_rate": "With local steps, the default rate of the outer optimiser shrinks each update.",
    "exploded": "The test loss grew to over ten times its start.",
    "exploded_under_attack": "The test loss grew to over ten times its start, in a run with adversaries.",
    "export_differs": "With its final weights, a torch module computes something else in JAX than in torch.",
    "frozen_statistics_replaced": "A torch module is in evaluation mode as a whole, so all its layers train.",
    "nothing_learned": "Without any attack, the model ended no better than it began, or than guessing.",
    "optimiser_flattened": "Your optimiser fails on the model's tree, so it gets one flat vector.",
    "optimiser_without_model": "An optimiser was given no model, and takes the whole vector for one layer.",
    "outputs_are_probabilities": "The model's outputs stay from 0 to 1, and are taken for logits.",
    "random_in_evaluation": "A torch module draws random numbers in evaluation too.",
    "softmax_twice": "The model ends in a softmax, and the loss applies another.",
    "trained_in_evaluation_mode": "A part of a torch module is trained, but stays in evaluation mode.",
    "untied_embedding": "A pretrained base declares its head tied to its embedding, but the two differ.",
}

_MACHINE = {
    "checkpoints_failed": "The cache folder refused a checkpoint, and the run went on without further ones.",
    "devices_differ": "This machine's devices give different bits, so only the first is used.",
    "not_portable": "The run cannot use portable arithmetic, and uses exact arithmetic instead.",
    "not_repeatable": "The device does not repeat a gradient's bits, so an audit cannot reproduce the run.",
    "validators_added": "A change has taken away a shipped scenario's checkers, so it runs with validators.",
    "unportable_rule": "Gradients are portable, but this protocol's aggregates may differ between processors.",
    "unused_accelerator": "The machine has an accelerator that JAX does not use.",
}

_PRIVACY = {
    "budget_exceeded": "The run has spent more than the given ε.",
    "budget_unspent": "The run has spent much less than the given ε, so less noise would do.",
    "byzantine_target": "The peer whose gradient is to be inverted is Byzantine, and may not have sent it.",
    "central_noise_in_node": "The stated ε rests on properties of your server that simdfl cannot check.",
    "data_withheld": "A file or generated text is left out of the results, as the data are private.",
    "large_delta": "δ is so large that it would allow publishing a sample or a client's data.",
    "leakage_understated": "The inversion ignores the control variates of `scaffold`, which its server knows.",
    "mixed_batches": "The inverted update also holds earlier batches, through momentum or error feedback.",
    "nothing_to_invert": "No gradient of the chosen peer was seen from the chosen step on.",
    "too_large_to_invert": "The gradient is of too many samples to be inverted.",
}

_NETWORK = {
    "directions_followed": "The graph has one-way links, and models travel in their direction.",
    "directions_ignored": "The graph has one-way links, which this protocol takes as undirected.",
    "idle_split": "A network split has no effect, as all groups still reach the server.",
    "link_latencies_replaced": "`network.latency_ms` replaces the latencies of the graph's links.",
    "not_strongly_connected": "In the directed graph, some peers never hear from the others or are never heard.",
    "own_link_values": "Links have latencies or bandwidths of their own, which replace those of `network`.",
    "plan_ignored": "The graph's weights or changes over time have no effect in this protocol.",
    "server_outside_graph": "The server is no node of the graph, and gets the latencies of `network.latency`.",
    "shared_sites": "The table of latencies has fewer sites than there are peers, so peers share sites.",
    "sites_in_order": "The table of latencies does not name the peers, which are placed in order.",
    "slower_engine": "Links with values of their own need the slower network engine.",
    "spare_sites": "The table of latencies has more sites than there are peers, and the first are used.",
    "table_latencies_replaced": "`network.latency_ms` replaces the table of latencies.",
    "tcp_not_validated": "The run is outside the conditions in which transfers were compared with real TCP.",
    "unused_link_values": "The values of the graph's links have no effect, as peers only talk to a server.",
    "unused_links": "The graph's links have no effect, as no peer relays for another.",
    "weak_grace": "The job's terms keep its grace from shortening the wait for late peers.",
    "weights_ignored": "Only the links of a mixing matrix are used, and not its weights.",
}

_PROTOCOLS = {
    "aggregators_kept": "`all_reduce` keeps its aggregators for an attack, though direct sending is faster.",
    "weights_not_recorded": "`report_weights` was called outside of an aggregator of updates.",
    "fixed_message_size": "Your compression's `size_bytes` does not grow with the nominal model.",
    "biased_by_rule": "The protocol needs an exact mean, so the errors of a robust aggregator add up.",
    "biased_trackers": "`gradient_tracking` has missed messages, which leaves a lasting bias.",
    "clients_given_up": "`fedbuff` has given up on clients that did not answer in time.",
    "failed_buckets": "Buckets of secure aggregation fell below their threshold, and were left out.",
    "frozen_partitions": "A partition of the weights got no gradient, as its aggregator was absent.",
    "late_models": "Honest models missed a neighbour's deadline.",
    "late_updates": "Honest updates missed their deadline or their grace, and were left out.",
    "models_differ": "The honest peers ended with different models, as some have missed aggregates.",
    "no_committee": "Too few peers were left to form a committee.",
    "no_drift": "`scaffold` has no drift to correct, as every client sends one gradient a round.",
    "no_inputs": "An aggregator had no usable update, and returned zeros.",
    "no_model_arrived": "All steps of asynchronous gossip ended before any model could arrive.",
    "not_doubly_stochastic": "`gradient_tracking` needs doubly stochastic weights, which this graph lacks.",
    "outnumbered": "A round sampled more Byzantine clients than the aggregator tolerates.",
    "saturated": "Secure aggregation cut off many entries of an honest update, as its range is too small.",
    "small_buffer": "The buffer of `fedbuff` is too small for a robust aggregator.",
    "stale_copies": "With changing partners, compression leaves peers with stale copies of models.",
    "too_few_inputs": "An aggregator had too few inputs to tolerate its number of Byzantine ones.",
    "unmerged_models": "Few models arrived while their receivers trained, so peers mostly learned alone.",
    "unstable_order": "With local steps, this order of mixing and training can make models oscillate.",
}

_VERIFIED = {
    "absence_penalised": "Absence cost honest peers their membership or stake.",
    "deadline_doubtful": "A given deadline may be too short.",
    "deadline_lengthened": "A given deadline was too short, and has been lengthened.",
    "exact_rollbacks": "With checkers, a number in `protocol.rollback_steps` acts like `auto`.",
    "fallbacks": "Steps of the partitioned exchange fell back to whole updates.",
    "fewer_checkers": "There are fewer other peers than `protocol.checks` asks for.",
    "frozen_stakes": "Stakes stayed frozen in disputes that lack evidence or votes.",
    "missed_registration": "Honest peers missed the registration, and took no part.",
    "nothing_settled": "The run is too short to settle trained weights, so each rollback restarts the training.",
    "skipped_updates": "Updates were skipped for lack of gradients.",
    "tight_deadlines": "The deadlines leave little room for censorship or block stuffing.",
    "too_few_peers": "Too few peers were left for the job to go on.",
    "unchallenged_gradients": "Checkers could not challenge gradients that may have been canaries.",
    "unfinished_checks": "Honest peers did not finish some checks in time for a challenge.",
    "untallied_challenge": "The run ended while a challenge lacked votes, so its result precedes that gradient.",
}

_NODES = {
    "attacked_repeatedly": "An attack replaced several gradients of one peer in one step.",
    "clients_lag": "Clients never reached the last step, so attacks and faults may have begun late.",
    "deadline_before_finality": "Waits for events may end before a transaction can become final.",
    "ended_early": "Some peers ended before the last step.",
    "honest_verdicts": "Byzantine peers judge honestly, as the protocol does not let them choose a verdict.",
    "never_deployed": "A node asked for the events of a contract that was never deployed.",
    "never_joined": "Some peers did not stake in time, and took no part.",
    "owner_cut_off": "`serve` was still running long after the last peer had ended, and was stopped.",
    "plain_state": "A contract keeps state in plain attributes, whose gas is only estimated.",
    "reverted": "Transactions to a contract's function have failed.",
    "stalled": "The run made no progress: a contract waits for a failed peer, or nodes poll for long.",
    "timed_out": "Waits of a node ended at their timeout.",
    "unaffordable": "Transactions cost more than their senders own, and block their later ones.",
    "unix_time": "A node may confuse simulated time with the Unix time that compiled contracts see.",
    "unmarked_vectors": "Vectors that are marked neither as weights nor as updates are compressed one by one.",
    "unread_messages": "Clients waited while messages on another topic or step lay unread.",
}

_LIVE = {
    "dropped_frames": "Peers dropped network frames.",
    "ignored_live": "A key has no effect in a live run.",
    "live_device": "`peers.device` only sets the default deadlines.",
    "live_links": "The links have no congestion control and no jitter.",
    "live_run": "All times of the run were measured on the wall clock.",
    "live_secrets": "Each Byzantine peer knows only its own beacon secrets.",
    "live_threshold": "The beacon's threshold is one half, as no contract verifies packed transcripts.",
    "process_ended": "The process of a peer ended before the job did.",
}

_SWEEPS = {
    "costs_estimated": "Work and bytes until the target are estimated, as an earlier release stored the run.",
    "cut_labels": "Some labels of a figure do not fit on its page.",
    "twin_incomplete": "Overhead is not measured, as the twin did not complete.",
    "twin_timed_out": "The twin mostly waited for timeouts, so the ratios of times mislead.",
    "unpaired_sweep": "A sweep varies network, chain or devices without beacon.paired, which adds noise.",
}

BY_SUBJECT: dict[str, dict[str, str]] = {
    "Settings": _SETTINGS,
    "Data": _DATA,
    "Partitions": _PARTITIONS,
    "Models and training": _TRAINING,
    "Machine and arithmetic": _MACHINE,
    "Privacy": _PRIVACY,
    "Network and topology": _NETWORK,
    "Protocols and aggregators": _PROTOCOLS,
    "The verified protocol": _VERIFIED,
    "Nodes and their contracts": _NODES,
    "Live runs": _LIVE,
    "Sweeps and figures": _SWEEPS,
}
MEANINGS: dict[str, str] = {code: text for group in BY_SUBJECT.values() for code, text in group.items()}
"""The meaning of every code."""
