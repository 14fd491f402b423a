"""The cores that a batch system has granted to this process; it need not bind the process to them."""

import math
import os
import re

JOB_CORES = ("SLURM_CPUS_PER_TASK", "SLURM_CPUS_ON_NODE", "NCPUS", "PBS_NUM_PPN", "NSLOTS", "LSB_DJOB_NUMPROC")
"""Where SLURM, PBS, Torque, Grid Engine and LSF state a job's cores; the first that is set counts."""
INTERACTIVE_STEP = 2**32 - 6
"""The step in which SLURM runs the shell of ``salloc``; like a job's script, it is no task."""


def cores_of_job() -> float:
    """Return the granted cores; infinity outside a batch job."""
    return _slurm_cores() or next(filter(None, map(_count, JOB_CORES)), math.inf)


def _slurm_cores() -> int:
    """Return the cores of one task of ``srun``, or for a job's script those of all tasks on its node; else 0."""
    per_task, on_node = _count("SLURM_CPUS_PER_TASK"), _count("SLURM_CPUS_ON_NODE")
    is_task = "SLURM_STEP_TASKS_PER_NODE" in os.environ and _count("SLURM_STEP_ID") != INTERACTIVE_STEP
    if is_task:
        share = max(1, on_node // _tasks_here("SLURM_STEP_TASKS_PER_NODE")) if on_node else 0
        return per_task or share
    of_all_tasks = per_task * _tasks_here("SLURM_TASKS_PER_NODE")
    return min(filter(None, (of_all_tasks, on_node)), default=0)


def _tasks_here(name: str) -> int:
    """Return this node's entry in a variable such as ``2(x3),1``, which stands for 2, 2, 2, 1; else 1."""
    nodes_before = _count("SLURM_NODEID")
    for tasks, nodes in re.findall(r"(\d+)(?:\(x(\d+)\))?", os.environ.get(name, "")):
        nodes_before -= int(nodes or 1)
        if nodes_before < 0:
            return max(1, int(tasks))
    return 1


def _count(name: str) -> int:
    """Return the whole number in an environment variable; 0 if there is none."""
    value = os.environ.get(name, "").strip()
    return int(value) if value.isdecimal() else 0
