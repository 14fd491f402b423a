"""A protocol of one's own: subclass :class:`Node`, and write its generator ``run``.

``actor`` and the markers in ``contents`` are the public interface. Beneath it, a ``peer`` drives the generator
and has three parts: ``computing`` (gradients and updates, and attacks on them), ``mail`` (messages), and
``combining`` (aggregators). ``server`` has the roles of server and client, ``host`` what the parts know of
their peer, and ``job`` what all peers share.

It may import its parent's modules, and what these may, but no package beside it.
"""

from simdfl.chain.compiled.contract import Compiled
from simdfl.protocols.node.actor import Node, Wait
from simdfl.protocols.node.contents import Exact, Update, Weights
from simdfl.protocols.node.mail import Delivery

__all__ = ["Compiled", "Delivery", "Exact", "Node", "Update", "Wait", "Weights"]
