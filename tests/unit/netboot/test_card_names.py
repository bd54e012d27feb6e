"""Selectors with the names of cards."""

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
"""


def selecting(name, count):
    return NetworkSpec(1500, nics=NicSpec(Amount(exactly=count), name=name))


def test_an_installation_finds_cards_by_their_names():
    assert choose_cards(selecting("ens*", 2), parse_machine(REPORT).nics, "bb") == ["bb", "cc"]


def test_a_name_that_no_card_has_is_refused_with_the_present_names():
    with pytest.raises(ValueError, match=r"0 cards fit `network.nics`.*Present: eno1"):
        choose_cards(selecting("eth*", 3), parse_machine(REPORT).nics, "bb")


def test_a_running_host_keeps_its_cards_while_its_settings_stay():
    assert kept_cards(selecting("eth*", 2), {"": ["aa", "bb"]}, None) == ["aa", "bb"]


def test_a_card_that_has_kept_its_kernel_name_is_told_from_the_others():
    cards = [Nic("eno1", "aa"), Nic("eth0", "bb")]
    assert choose_cards(selecting("eth*", 1), cards, "bb") == ["bb"]
    assert not kept_cards(selecting("eth*", 1), {"": ["aa"]}, cards)
