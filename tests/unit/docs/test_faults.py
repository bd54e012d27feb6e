"""docs/development/faults.md lists every kind of fault."""

import re

from lab.faults.kinds import KINDS
from tests.unit.docs.markdown import CHECKOUT


def test_the_tables_list_every_kind() -> None:
    text = (CHECKOUT / "docs/development/faults.md").read_text()
    assert re.findall(r"^\| `([a-z0-9-]+)` \|", text, re.MULTILINE) == [kind.name for kind in KINDS]
