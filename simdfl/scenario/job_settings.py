"""The type of what a job declares: the part of a scenario that its peers, its contracts and an audit know."""

from typing import TYPE_CHECKING

from simdfl.plugins.protocols import UNKNOWN, Traits, traits_if_valid
from simdfl.scenario.fields import Section
from simdfl.scenario.sections import Beacon, Chain, Contracts, Learning, Protocol


class JobSettings(Section):
    """The declared sections of a scenario.

    A :class:`~simdfl.scenario.schema.Scenario` is one, and so is what
    :func:`~simdfl.scenario.manifest_settings.complete` makes of a manifest. There, undeclared keys have defaults.
    """

    # The subclasses define the fields. Inherited ones would come first in every file that is written out.
    if TYPE_CHECKING:
        seed: int = 1
        protocol: Protocol = Protocol()
        learning: Learning = Learning()
        beacon: Beacon = Beacon()
        chain: Chain = Chain()
        contracts: Contracts = Contracts()

    @property
    def traits(self) -> Traits:
        """The traits of the protocol, for which an own one is imported; ``UNKNOWN`` if there is no such one."""
        return traits_if_valid(self.protocol.name) or UNKNOWN
