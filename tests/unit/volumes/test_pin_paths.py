"""A restore expects the directories of a pin that the host's timer has saved."""

import shlex
import subprocess
from importlib.resources import files
from types import SimpleNamespace

import pytest

from metalswarm.compose.services.volumes import NO_DATA
from metalswarm.features.backups.files import _skipped_paths
from metalswarm.model.volume import Mount
from metalswarm.volumes.decisions.mounts import pinned_directories

PATHS = [
    *("/", "/srv/wiki", "/srv/wiki/cache", "/srv/wikipedia", "/srv/a b", "/srv/slash/", "/srv/x.sock", "/srv/x.socket"),
    *(path.rstrip("/") + suffix for path in NO_DATA if path.strip("/") for suffix in ("", "/below", "-beside")),
]


@pytest.mark.parametrize("exclude", [(), ("/srv/wiki",), ("/srv/wiki/cache/", "shop_data")])
def test_the_host_and_the_restore_choose_the_same_bind_mounts(tmp_path, exclude):
    (tmp_path / "wiki.pinned").mkdir()
    script = f"""
        . {shlex.quote(str(files("metalswarm.features.backups") / "pins.sh"))}
        skipped_paths=({shlex.join(_skipped_paths(SimpleNamespace(exclude=exclude)))})
        docker() {{ if [ "$1" = ps ]; then echo c1; else printf 'c1 running - %s\\n' {shlex.join(PATHS)}; fi; }}
        note_directories wiki.pinned
        directories_of wiki.pinned
    """
    saved = subprocess.check_output(["bash", "-euc", script], cwd=tmp_path, text=True).splitlines()
    assert "/srv/wikipedia" in saved
    assert sorted(saved) == pinned_directories([Mount("bind", path, "/data") for path in PATHS], exclude)
