"""A protocol of one's own: subclass :class:`Node`, and write its generator ``run``.

``actor``, with its parts ``sample_calls``, ``chain_calls`` and ``validation_calls``, and the markers in
``contents`` are the public interface. Beneath it, a ``peer`` drives the generator and has four parts:
``computing`` (gradients and updates, and attacks on them), ``passes`` (batches and the user's functions),
``mail`` (messages), and ``combining`` (aggregators); ``pretence`` keeps an attacker's honest model.
``server`` has the roles of server and client, ``owner``
that of the contracts' owner, ``host`` what the parts know of their peer, and ``job`` what all peers share, such
as the ``store``, the ``beacon`` and the ``assembly`` of a model from parts.

It may import its parent's modules, and what these may, but no package beside it.
"""

from simdfl.chain.compiled.contract import Compiled
from simdfl.protocols.node.actor import Node
from simdfl.protocols.node.attached import Wait
from simdfl.protocols.node.beacon import Draw
from simdfl.protocols.node.contents import Exact, Signal, Update, Weights
from simdfl.protocols.node.mail import Delivery

__all__ = ["Compiled", "Delivery", "Draw", "Exact", "Node", "Signal", "Update", "Wait", "Weights"]
