"""The script that runs a student's file: ``python entrant.py FILE QUESTIONS ANSWERS``, the last two being pipes.

It imports nothing of simdfl, so that it starts quickly. Questions are pickled. An answer is a line of JSON,
followed by the float32 values of an array if the line has a ``shape``: the referee unpickles nothing.
"""

import importlib.machinery
import importlib.util
import json
import os
import pickle
import signal
import sys
import threading
import time
import traceback
from typing import Any, BinaryIO

import numpy as np

FUNCTIONS = ("attack", "aggregate")
LONGEST_REASON = 200


def serve(file: str, questions: BinaryIO, answers: BinaryIO) -> None:
    """Load the file, say which functions it has, and call them until something fails."""

    def answer(values: bytes = b"", **said: Any) -> None:
        answers.write(json.dumps(said).encode() + b"\n" + values)
        answers.flush()

    answer()  # the student's time starts here
    try:
        loader = importlib.machinery.SourceFileLoader("entry", file)
        module = importlib.util.module_from_spec(importlib.machinery.ModuleSpec("entry", loader))
        module.__file__, sys.modules["entry"] = file, module
        loader.exec_module(module)
        answer(functions=[name for name in FUNCTIONS if callable(getattr(module, name, None))])
        while True:
            name, arguments = pickle.load(questions)
            result = getattr(module, name)(*arguments)
            if result is None or np.asarray(result).dtype.kind not in "biuf":
                raise TypeError(f"{name} returned {type(result).__name__}, not an array of real numbers")
            array = np.asarray(result, dtype=np.float32)
            answer(array.tobytes(), shape=array.shape)
    except BaseException as error:
        answer(failure=explain(error, file))


def explain(error: BaseException, file: str) -> str:
    """Return an error with the last line of the student's file that it passed."""
    lines = [frame.lineno for frame in traceback.extract_tb(error.__traceback__) if frame.filename == file]
    where = f"line {lines[-1]}: " if lines else ""
    return f"{where}{type(error).__name__}: {error}".removesuffix(": ")[:LONGEST_REASON]


def end_with(parent: int) -> None:
    """End this process group once the referee is gone."""
    while os.getppid() == parent:
        time.sleep(0.5)
    os.killpg(os.getpid(), signal.SIGKILL)


if __name__ == "__main__":
    threading.Thread(target=end_with, args=(os.getppid(),), daemon=True).start()
    serve(sys.argv[1], os.fdopen(int(sys.argv[2]), "rb"), os.fdopen(int(sys.argv[3]), "wb"))
