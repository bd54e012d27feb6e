"""Start of the boot service on this workstation."""

from pathlib import Path

import pytest

from metalswarm.errors import HostError
from metalswarm.netboot.boot_host import _Service

BUSY = """
import socket
first = socket.create_server(("127.0.0.1", 0))
socket.create_server(first.getsockname())
"""


@pytest.mark.parametrize(("program", "advice"), [(BUSY, "`sudo ss -lnptu`"), ("raise SystemExit('no')", "service.log")])
def test_a_service_that_does_not_start_says_where_to_look(tmp_path: Path, program: str, advice: str) -> None:
    (tmp_path / "boot.pyz").write_text(program)
    with pytest.raises(HostError, match="does not start") as caught:
        _Service().start(str(tmp_path))
    assert advice in caught.value.next_step
