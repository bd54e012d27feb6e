"""The results of the commands of `floating.sh`."""

from dataclasses import dataclass


@dataclass(frozen=True)
class Candidate:
    """The floating address on one host.

    :ivar own: the host's own address in that network; empty if it has lost the network.
    :ivar files: digest of the installed files.
    :ivar running: keepalived runs, on the right interface.
    :ivar ready: the last check has passed.
    :ivar unfit: why the last check has failed.
    :ivar other: MACs of other machines that answer at the address. Only known if the network was asked.
    :ivar hears: advertisements of another host have passed all packet filters. Only known if the network was asked.
    """

    installed: bool = False
    address: str = ""
    own: str = ""
    files: str = ""
    holds: bool = False
    fault: tuple[str, ...] = ()
    running: bool = False
    ready: bool = False
    unfit: str = ""
    other: tuple[str, ...] = ()
    hears: bool = False

    @property
    def has_rival(self) -> bool:
        """A host does not answer its own ARP request, so an answer to a holder comes from a second machine."""
        return self.holds and bool(self.other)


@dataclass(frozen=True)
class Survey:
    """An address that the host does not manage yet.

    :ivar has: the host's own addresses.
    :ivar network: the one of them whose network contains the address.
    :ivar other: MACs of machines that answer at it.
    """

    has: tuple[str, ...] = ()
    holds: bool = False
    network: str = ""
    other: tuple[str, ...] = ()


@dataclass(frozen=True)
class Connections:
    open: int
