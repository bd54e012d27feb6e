"""Which port a BMC is asked at, from its own word, its file's defaults and the protocol."""

from pathlib import Path

import pytest

from metalswarm.settings.access import BmcProtocol
from metalswarm.settings.models.inventory_model import BmcDefaults, HostModel, RackModel
from metalswarm.settings.problems import Problems
from metalswarm.settings.reading.inventory import bmc_defaults, read_bmc

AUTO = {"protocol": "auto", "port": 6230, "redfish_port": 8443}


@pytest.mark.parametrize(
    ("defaults", "own", "ports"),
    [
        (AUTO, {}, (6230, 8443)),
        (AUTO, {"protocol": "ipmi"}, (6230, 443)),
        (AUTO, {"protocol": "redfish"}, (8443, 443)),
        (AUTO, {"protocol": "ipmi", "port": 623}, (623, 443)),
        ({"port": 6230}, {}, (6230, 443)),
        ({"port": 6230}, {"protocol": "auto"}, (6230, 443)),
        ({"port": 6230}, {"protocol": "redfish"}, (443, 443)),
        ({"protocol": "redfish", "port": 8443}, {"protocol": "ipmi"}, (623, 443)),
        ({"protocol": "redfish", "port": 8443}, {"protocol": "auto"}, (623, 8443)),
        ({"protocol": "redfish", "port": 8443}, {}, (8443, 443)),
    ],
)
@pytest.mark.parametrize("by_rack", [False, True])
def test_a_default_port_is_that_of_its_protocol(defaults, own, ports, by_rack) -> None:
    """:param by_rack: the host's rack says what differs, in the place of the host."""
    said, common = {} if by_rack else own, BmcDefaults.model_validate(defaults)
    host = HostModel.model_validate({"address": "10.0.0.1", "bmc": {"address": "10.9.0.1", "credentials": "p", **said}})
    if by_rack:
        common = bmc_defaults(RackModel.model_validate({"bmc": own}), common)
    found = read_bmc("n1", host, common, Path(), Problems(), "inventory.yaml")
    assert found is not None
    assert found.protocol is BmcProtocol(own.get("protocol") or defaults.get("protocol") or "ipmi")
    assert (found.port, found.redfish_port) == ports


@pytest.mark.parametrize(
    ("defaults", "own", "driver"),
    [
        ({}, {}, "builtin"),
        ({}, {"driver": "pyghmi"}, "pyghmi"),
        ({"driver": "pyghmi"}, {"protocol": "auto"}, "pyghmi"),
        ({"driver": "pyghmi"}, {"driver": "builtin"}, "builtin"),
        ({"driver": "pyghmi"}, {"protocol": "redfish"}, "builtin"),
        ({}, {"driver": "pyghmi", "protocol": "redfish"}, None),
    ],
)
def test_the_ipmi_driver_is_that_of_the_host_or_the_default(defaults, own, driver) -> None:
    host = HostModel.model_validate({"address": "10.0.0.1", "bmc": {"address": "10.9.0.1", **own}})
    problems = Problems()
    bmc = read_bmc("n1", host, BmcDefaults(credentials="default", **defaults), Path(), problems, "inventory.yaml")
    assert (bmc and bmc.driver) == driver
    assert ("applies to IPMI only" in str(problems.lines)) == (driver is None)
