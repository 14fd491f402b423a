"""What the marks on a node's arrays do to their size and their compression."""

import numpy as np
import pytest

from simdfl.errors import UserError
from simdfl.protocols.node import Exact
from tests.support.nodes import N, each_step, run

PARAMETERS = 84
NOMINAL = {"learning.nominal_parameters": 1000 * PARAMETERS, "protocol.steps": 1}


def sending(content):
    def body(node):
        node.send((node.index + 1) % N, "array", content)
        yield from node.receive("array", [(node.index - 1) % N])

    return each_step(body)


def sent_bytes(content):
    peer = run(sending(content), NOMINAL).peers[0]
    return sum(value for name, value in peer.items() if name.startswith("sent_") and name.endswith("_bytes"))


@pytest.mark.parametrize("shape", [(4, 20), (PARAMETERS,)])
def test_an_array_that_does_not_grow_keeps_its_real_size(shape):
    array, header = np.ones(shape, np.float32), sent_bytes(None)
    assert sent_bytes(Exact(array, grows=False)) - header == array.nbytes
    assert sent_bytes(Exact(array)) - header == 1000 * array.nbytes


def test_a_compression_refuses_an_unmarked_vector_between_peers():
    with pytest.raises(UserError, match=r"send Weights\(x\)"):
        run(sending(np.ones(PARAMETERS)), {"learning.compression": "top_k"})
