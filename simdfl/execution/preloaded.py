"""What every worker needs, imported once in the server that workers are forked from.

Nothing here may start JAX, which means that no module may compute an array or ask for a device when imported.
"""

import gc
import signal

from simdfl.support.interrupts import held, own_process

own_process()
with held(signal.SIGINT):
    import simdfl.results.metrics.run_metrics
    import simdfl.simulation  # noqa: F401

# What is never looked at for garbage is not written to either, so all workers share its memory.
gc.freeze()
