"""The script of a tuning profile, run by a real shell on files that stand for the kernel's."""

import re
import subprocess
from pathlib import Path

import pytest

from metalswarm.settings.models.tuning import PROFILES, TuningModel, tuning_hook

BACKLOG, GOVERNOR = "proc/sys/net/core/somaxconn", "sys/devices/system/cpu/cpu{}/cpufreq/scaling_governor"
HUGE_PAGES = "sys/kernel/mm/transparent_hugepage/enabled"


@pytest.fixture
def root(tmp_path: Path) -> Path:
    files = {BACKLOG: "4096", HUGE_PAGES: "always [madvise] never", GOVERNOR.format(0): "ondemand"}
    files |= {GOVERNOR.format(1): "powersave", "proc/sys/vm/swappiness": "60"}
    for path, text in files.items():
        (tmp_path / path).parent.mkdir(parents=True, exist_ok=True)
        (tmp_path / path).write_text(f"{text}\n")
    for folder in ("etc/sysctl.d", "etc/tmpfiles.d", "var/lib/metalswarm"):
        (tmp_path / folder).mkdir(parents=True)
    return tmp_path


def run(root: Path, script: str) -> subprocess.CompletedProcess[str]:
    script = re.sub(r"(?<![\w.])/(?=(proc|sys|etc|var)/)", f"{root}/", script)
    return subprocess.run(["sh", "-e", "-c", script], capture_output=True, text=True, check=False)


def state(root: Path) -> dict[str, str]:
    paths = (BACKLOG, HUGE_PAGES, GOVERNOR.format(0), GOVERNOR.format(1), "proc/sys/vm/swappiness")
    return {path: (root / path).read_text().strip() for path in paths}


def test_a_profile_changes_what_it_names_and_is_undone(root) -> None:
    before = state(root)
    first = tuning_hook(TuningModel(sysctl={"net.core.somaxconn": 8192}, huge_pages="never", governor="performance"))
    second = tuning_hook(TuningModel(sysctl={"vm.swappiness": 10}))
    assert first
    assert second
    assert run(root, first.run).returncode == 0
    assert [*state(root).values()] == ["8192", "never", "performance", "performance", "60"]
    assert (root / "etc/sysctl.d/90-metalswarm.conf").read_text() == "net.core.somaxconn = 8192\n"
    assert "scaling_governor - - - - performance" in (root / "etc/tmpfiles.d/90-metalswarm.conf").read_text()
    for _ in range(2):  # another profile, and an interrupted run that is repeated
        assert run(root, second.run).returncode == 0
        assert state(root) == {**before, HUGE_PAGES: "madvise", "proc/sys/vm/swappiness": "10"}
    assert not (root / "etc/tmpfiles.d/90-metalswarm.conf").exists()
    assert run(root, second.delete).returncode == 0
    assert state(root) == {**before, HUGE_PAGES: "madvise"}
    assert not [*root.glob("etc/*/*"), *root.glob("var/lib/metalswarm/*")]


def test_a_host_without_a_governor_says_so_and_an_unknown_setting_fails(root) -> None:
    for cpu in (0, 1):
        (root / GOVERNOR.format(cpu)).unlink()
    done = run(root, tuning_hook(TuningModel(governor="performance")).run)
    assert (done.returncode, "this host has no" in done.stdout) == (0, True)
    done = run(root, tuning_hook(TuningModel(sysctl={"net.core.nothing": 1})).run)
    assert done.returncode != 0
    assert "net/core/nothing" in done.stderr


def test_a_profile_of_the_engine_alone_runs_nothing() -> None:
    assert tuning_hook(TuningModel(daemon={"mtu": 1400})) is None
    assert PROFILES["throughput"].daemon["log-driver"] == "local"
