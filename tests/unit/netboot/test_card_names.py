"""Selectors with the kernel's card names, which installations of release 0.3 have seen."""

import pytest

from metalswarm.host.hardware import Nic
from metalswarm.host.network_plan import choose_cards, kept_cards
from metalswarm.netboot.server.machine import parse_machine
from metalswarm.settings.sections.layout import NetworkSpec
from metalswarm.settings.sections.requirements import Amount, NicSpec

REPORT = """\
nic=eno1|card|1000|aa
nic=ens1f0|card|25000|bb
nic=ens1f1|card|25000|cc
index=eno1|10
index=ens1f0|2
index=ens1f1|3
index=lo|1
"""


def selecting(name, count):
    return NetworkSpec(1500, nics=NicSpec(Amount(exactly=count), name=name))


@pytest.mark.parametrize(
    ("name", "macs"), [("eth*", ["bb", "aa", "cc"]), ("eth[01]", ["bb", "cc"]), ("ens*", ["bb", "cc"])]
)
def test_an_installation_finds_cards_by_either_name(name, macs):
    assert choose_cards(selecting(name, len(macs)), parse_machine(REPORT).nics, "bb") == macs


@pytest.mark.parametrize("name", ["eth*", "eth?", "eth[01]"])
def test_a_running_host_keeps_its_renamed_cards(name):
    cards = [Nic("eno1", "aa"), Nic("eno2", "bb")]
    assert kept_cards(selecting(name, 2), {"": ["aa", "bb"]}, cards) == ["aa", "bb"]


def test_a_card_that_has_kept_its_kernel_name_is_told_from_the_others():
    cards = [Nic("eno1", "aa"), Nic("eth0", "bb")]
    assert choose_cards(selecting("eth*", 1), cards, "bb") == ["bb"]
    assert not kept_cards(selecting("eth*", 1), {"": ["aa"]}, cards)
