"""The edits in the guides fit the example of the concepts page, and their previews are the product's.

After a change of the preview, rewrite the guides and read the diff: `UPDATE_GOLDEN=1 pytest tests/unit/docs`.
That needs the `docker` command, whose results for the Compose files are kept in `normal_forms.json`.
"""

import base64
import json
import os
import re
from collections.abc import Mapping
from pathlib import Path
from typing import Any

import pytest
import yaml

from metalswarm.cluster.dissolving import SwarmContents
from metalswarm.components.internal import inputs
from metalswarm.compose.source import Source
from metalswarm.providers.docker_stacks import DockerStacksProvider
from metalswarm.runtime.provider.process import process
from metalswarm.settings.codec import encode
from metalswarm.settings.load import load_fleet
from metalswarm.settings.reading.yaml_files import StackLoader
from metalswarm.settings.spec import Fleet
from metalswarm.stored.volume_records import Known, digest_members, write_known
from tests.unit import previewing
from tests.unit.docs.edits import apply
from tests.unit.docs.markdown import CHECKOUT, Document
from tests.unit.providers.wire import arriving

UPDATE = bool(os.environ.get("UPDATE_GOLDEN"))
CONCEPTS = CHECKOUT / "docs" / "concepts.md"
GUIDES = sorted(CHECKOUT.glob("docs/*/*.md"))
NORMAL_FORMS = Path(__file__).with_name("normal_forms.json")
PREVIEW = "$ pulumi preview\n"
FENCE = re.compile(r"^```(?P<language>[a-z]+)\n(?P<text>.*?)^```$", re.DOTALL | re.MULTILINE)
CONTENTS = SwarmContents("2026-12-01 09:30 UTC", {"service": ("shop_db",), "volume": ("shop_data",)}, ("shop_db",))
ELIDED = {'"https://..."': "https://mirror.example.net/consul.zip", '"..."': f'"{"a" * 64}"'}


def files_in(text: str) -> dict[str, str]:
    """Return the YAML blocks that begin with a comment which names their file."""
    blocks = (block.text for block in Document(CONCEPTS, text).blocks if block.language == "yaml")
    return {found[1]: block for block in blocks if (found := re.match(r"# (\S+\.ya?ml)\n", block))}


class Reader:
    """A reader who follows one guide: each edit builds on the one before, and each preview is applied."""

    def __init__(self, root: Path, monkeypatch: pytest.MonkeyPatch) -> None:
        self._root, self._files = root, files_in(CONCEPTS.read_text(encoding="utf-8"))
        self._register, self._normalise = previewing.registered, inputs.normalise_here
        # Resources are registered while the Compose files of their fleet are on the disk.
        self._resources: dict[int, dict[str, Any]] = {}
        monkeypatch.chdir(root)
        monkeypatch.setenv("METALSWARM_SEED", base64.b64encode(bytes(range(32))).decode())
        monkeypatch.setattr(inputs, "has_docker", lambda: True)
        monkeypatch.setattr(inputs, "normalise_here", self._normal_form)
        monkeypatch.setattr(previewing, "registered", lambda fleet: self._resources[id(fleet)])
        # The last update has left these outputs, and the CA of this seed.
        outputs, observed = previewing._outputs, {"FleetPlan": {"observed": {"blue": encode(CONTENTS)}}}
        monkeypatch.setattr(previewing, "_outputs", lambda kind, *more: observed.get(kind) or outputs(kind, *more))
        monkeypatch.setattr(process, "authority", lambda *_: None)
        monkeypatch.setitem(previewing.PROVIDERS, "DockerStacks", DockerStacksProvider())
        self._applied, self.edited = self._load(), False

    def follow(self, block: re.Match[str]) -> str:
        """Do what a block shows, and return the block as it should be."""
        if block["language"] == "diff":
            lines = block["text"].splitlines(keepends=True)
            before = "".join(line[1:] for line in lines if not line.startswith("+"))
            names = [name for name, text in self._files.items() if before in text]
            assert len(names) == 1, f"fits {len(names)} files of the example:\n{block['text']}"
            self._files[names[0]], self.edited = apply(self._files[names[0]], block["text"]), True
        elif block["text"].startswith(PREVIEW):
            return f"```text\n{PREVIEW}...\n" + "".join(f"    {line}\n" for line in self._preview()) + "```"
        self._files |= files_in(block[0])
        return block[0]

    def _preview(self) -> tuple[str, ...]:
        old, new = self._applied, self._load()
        old.data(self._root).path.mkdir(exist_ok=True)
        write_known(old, "blue", self._root, Known(digest_members(old, "blue"), {"shop_data": "n4"}))
        plan = previewing.PROVIDERS["FleetPlan"]
        olds, news = (arriving(self._resources[id(fleet)]["FleetPlan prod"].inputs) for fleet in (old, new))
        assert [failure.reason for failure in plan.check(arriving(plan.check({}, olds).inputs), news).failures] == []
        self._applied, self.edited = new, False
        return previewing.preview_of(old, new).lines

    def _load(self) -> Fleet:
        for name, text in self._files.items():
            for dots, value in ELIDED.items():
                text = text.replace(dots, value)
            (self._root / name).parent.mkdir(exist_ok=True)
            (self._root / name).write_text(text, encoding="utf-8")
        document = yaml.load((self._root / "Pulumi.prod.yaml").read_text(encoding="utf-8"), StackLoader)
        fleet = load_fleet(document["config"]["metalswarm:fleet"], root=self._root, owner="shop/prod")
        self._resources[id(fleet)] = self._register(fleet)
        return fleet

    def _normal_form(self, source: Source, outputs: object) -> Mapping[str, Any]:
        forms, key = json.loads(NORMAL_FORMS.read_text(encoding="utf-8")), "".join(source.files.values())
        if UPDATE and key not in forms:
            forms[key] = self._normalise(source)
            NORMAL_FORMS.write_text(json.dumps(forms, indent=1, sort_keys=True) + "\n", encoding="utf-8")
        return forms[key]


@pytest.mark.parametrize("path", [path for path in GUIDES if "```diff" in path.read_text()], ids=lambda path: path.stem)
def test_a_guide_shows_the_real_preview_of_its_edits(
    path: Path, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    reader, shown = Reader(tmp_path, monkeypatch), path.read_text(encoding="utf-8")
    real = FENCE.sub(reader.follow, shown)
    assert not reader.edited, "the last edit has no preview"
    if UPDATE:
        path.write_text(real, encoding="utf-8")
    assert path.read_text(encoding="utf-8") == real, "UPDATE_GOLDEN=1 rewrites the previews"
