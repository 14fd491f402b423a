"""The figures, each from one command: ``simdfl figures beacon_bias``.

It may import its parent's modules, and what these may.
"""

NAMES = (
    *("beacon_bias", "ban_times", "defences", "defences_cifar10", "sum_check", "network_truth", "sparse_rounds"),
    *("claim", "equal_loss", "network_conditions", "cost_of_verification", "benefit_of_verification", "privacy"),
    *("cost_of_assurance", "plan_a_job", "open_training", "pace"),
)
