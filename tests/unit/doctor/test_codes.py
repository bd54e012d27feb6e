"""Codes that findings are left out by."""

import re
from pathlib import Path

import pytest

from metalswarm.commands.doctor import codes
from metalswarm.commands.doctor.codes import CODES, check_codes
from metalswarm.errors import SettingsError


def test_every_code_of_a_finding_is_known() -> None:
    source = "".join(path.read_text(encoding="utf-8") for path in Path(codes.__file__).parent.glob("*.py"))
    written = set(re.findall(r'(?:Finding\.\w+|from_error|_unmet)\(\s*"([^"]+)"', source))
    written |= set(re.findall(r'^ {8}"([a-z]+-[a-z-]+|overlay)": ', source, re.MULTILINE))
    assert len(written) > 25
    assert written <= CODES.keys()


def test_a_code_that_no_finding_has_is_refused_with_those_that_there_are() -> None:
    check_codes(["cipher-0", "login-busy", "bmc-no-session-slot"])
    with pytest.raises(SettingsError, match=r"--ignore = foo: no such finding; allowed: .*cipher-0.*ssh-host-key"):
        check_codes(["cipher-0", "foo"])
