"""Input above the limits is refused at once, and equal problems are counted."""

from pathlib import Path

import pytest

from metalswarm.errors import SettingsError
from metalswarm.settings.problems import Problems
from metalswarm.settings.reading.inventory import MOST_HOSTS, read_inventory
from metalswarm.settings.reading.yaml_files import read_yaml


def entries(count, **more):
    return {
        f"n{at}": {"address": f"10.{at >> 16}.{at >> 8 & 255}.{at & 255}", "bmc": "none", **more} for at in range(count)
    }


def refused(hosts):
    problems = Problems()
    read_inventory([{"hosts": hosts}], Path(), problems)
    with pytest.raises(SettingsError) as error:
        problems.raise_if_any()
    return error.value


def test_an_inventory_has_a_largest_number_of_hosts():
    (problem,) = refused(dict.fromkeys(entries(MOST_HOSTS + 1))).problems
    assert problem.endswith("hosts: has too many entries; allowed: 10000 hosts in all inventory files")


def test_a_file_has_a_largest_size(tmp_path):
    (tmp_path / "large.yaml").write_text("# " + "x" * 8 * 2**20)
    problems = Problems()
    assert read_yaml(tmp_path / "large.yaml", "large.yaml", problems) is None
    assert problems.lines == ["large.yaml: is too large; allowed: at most 8 MiB"]


def test_a_file_has_a_largest_number_of_values(tmp_path):
    (tmp_path / "long.yaml").write_text("hosts: [" + "1," * 500_000 + "1]")
    problems = Problems()
    assert read_yaml(tmp_path / "long.yaml", "long.yaml", problems) is None
    assert problems.lines == ["long.yaml: has too many values; allowed: 500000"]


def test_problems_of_one_kind_are_counted_after_the_first_ten():
    hosts = {**entries(500, serail="x"), "a": {"address": "10.9.0.1", "bmc": "none", "rack": []}}
    error = refused(hosts)
    assert len(error.problems) == 12
    assert "hosts.a.rack" in error.problems[-2]
    assert error.problems[-1] == "and 490 more like the program: hosts.n0.serail: unknown key (did you mean serial?)"
    assert error.next_step.count("rename") == 10
    assert error.next_step.endswith("Then correct the other settings")
