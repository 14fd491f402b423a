"""The network between peers: directed links, flooding gossip, direct connections, bytes by class.

Actors see :class:`~simdfl.network.network.Network` (``broadcast``, ``send``) and their inbox only. How copies
travel is the business of a :class:`~simdfl.network.transport.Transport`.

``conditions`` holds what a scenario says of the links, and ``links`` the same in whole numbers. ``event`` moves
control messages over them, and the package ``compiled`` does the same, faster. The package ``bulk`` moves longer
messages as flows, at the rates that ``throughput`` and ``tcp`` allow. ``hosts`` delays messages before that.
``routing`` relays them where peers connect only to their neighbours, and ``pace`` estimates transfer times for
deadlines. ``compiler`` decides when machine code pays, and ``warm_up`` has it loaded or compiled.

It may import ``kernel`` and the bottom layer.
"""

from simdfl.network.conditions import Conditions
from simdfl.network.message import Message, Traffic
from simdfl.network.network import Network

__all__ = ["Conditions", "Message", "Network", "Traffic"]
