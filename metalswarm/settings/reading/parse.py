"""Parsing of settings: merged includes, and the models of all sections."""

import re
from collections.abc import Mapping
from dataclasses import dataclass
from pathlib import Path as Folder
from typing import Any

from pydantic import BaseModel, TypeAdapter, ValidationError

from metalswarm.settings.models.boot_model import BootModel, SystemModel
from metalswarm.settings.models.features import CONFIGS, feature_values
from metalswarm.settings.models.hardware_model import ReadyModel
from metalswarm.settings.models.hooks import HookModel
from metalswarm.settings.models.host_settings import HostSettingsModel
from metalswarm.settings.models.stack_model import ClusterModel, FleetModel, HostIntent, PoolModel
from metalswarm.settings.models.tuning import TuningModel
from metalswarm.settings.problems import Problems
from metalswarm.settings.reading.yaml_files import TIME, read_yaml
from metalswarm.settings.sections.artifact import Artifact, Download
from metalswarm.settings.sections.docker import DockerSpec
from metalswarm.settings.sections.limits import Deadlines, Limits
from metalswarm.settings.sections.renamed import Renamed
from metalswarm.settings.values.fields import Name
from metalswarm.settings.values.keys import Path, is_given, texts_in


def merge(under: Mapping[str, Any], over: Mapping[str, Any]) -> dict[str, Any]:
    """Merge two maps at every depth; other values in `over` replace those in `under`."""
    merged = dict(under)
    for key, value in over.items():
        below = merged.get(key)
        merged[key] = merge(below, value) if isinstance(below, Mapping) and isinstance(value, Mapping) else value
    return merged


_NAME: TypeAdapter[str] = TypeAdapter(Name)
_NOTHING = HostIntent()


def read_section[S](
    model: type[S], data: Mapping[str, Any], path: Path, problems: Problems, file: str | None = None
) -> S | None:
    """Read the map under the last key of `path`. A missing one is empty, an invalid one is None."""
    raw = data.get(str(path[-1]))
    return problems.read(model, {} if raw is None else raw, path, file=file)


def read_entries[M: BaseModel](
    model: type[M],
    data: Mapping[str, Any],
    section: str,
    problems: Problems,
    file: str | None = None,
    *,
    partly: bool = False,
    named: bool = True,
) -> dict[str, M | None]:
    """Read the entries of a section; an invalid entry is None.

    :param partly: keep an invalid entry without its invalid keys, so that the others are still checked. The defaults of
        the model must not cause problems themselves.
    :param named: the keys are names of hosts, pools and so on, which have fewer characters than others.
    """
    raw = data.get(section)
    if raw is not None and not isinstance(raw, Mapping):
        problems.add((section,), "has the wrong type", "a map keyed by name", value=raw, file=file)
        return {}
    entries: dict[str, M | None] = {}
    for name, entry in (raw or {}).items():
        path: Path = (section, str(name))
        if not isinstance(name, str):
            problems.add(path, "is not a name", "a name, in quotes if it looks like a number", file=file)
            continue
        try:
            if named:
                _NAME.validate_python(name)
        except ValidationError as error:
            problems.add(path, error.errors()[0]["msg"], file=file)
        content = {} if entry is None else entry
        entries[name] = problems.read(model, content, path, file=file) or (
            _sound_part(model, content) if partly else None
        )
    return entries


def _sound_part[M: BaseModel](model: type[M], raw: Any) -> M | None:
    try:
        return model.model_validate(raw)
    except ValidationError as error:
        wrong = {detail["loc"][0] for detail in error.errors() if detail["loc"]}
    try:
        return model.model_validate({key: value for key, value in raw.items() if key not in wrong})
    except ValidationError, AttributeError:
        return None


@dataclass(frozen=True)
class Intent:
    """The parts of the document; an invalid part is None.

    :ivar boot: by path.
    """

    inventory: list[str | Mapping[str, Any]] | None
    limits: Limits | None
    deadlines: Deadlines | None
    ready: ReadyModel | None
    docker: DockerSpec | None
    consul: Artifact | None
    boot: dict[Path, BootModel | None]
    systems: dict[str, SystemModel | None]
    hooks: dict[str, HookModel | None]
    tuning: dict[str, TuningModel | None]
    registries: dict[str, str]
    settings: HostSettingsModel | None
    folder: str
    renamed: Renamed | None
    seed_number: int
    features: dict[str, Any]
    hosts: dict[str, HostIntent | None]
    clusters: dict[str, ClusterModel | None]
    pools: dict[str, PoolModel | None]

    def host(self, name: str) -> HostIntent:
        """Return a host's own settings; the defaults if it has no valid entry."""
        return self.hosts.get(name) or _NOTHING


def with_includes(document: Mapping[str, Any], root: Folder, problems: Problems) -> dict[str, Any]:
    """Merge the document with the files that it includes. Later files replace earlier ones, and the document replaces
    all.
    """
    document = problems.nest(FleetModel, document)
    names = document.get("include") or []
    names = [names] if isinstance(names, str) else names
    if not isinstance(names, list) or not all(isinstance(name, str) for name in names):
        problems.add("include", "has the wrong type", "a path, or a list of paths", value=names)
        names = []
    layers: dict[str, Mapping[str, Any]] = {}
    for name in names:
        layers[name] = problems.nest(FleetModel, read_yaml(root / name, name, problems) or {}, file=name)
        # Each command needs `folder` at once, also where it does not read the other settings.
        for key in {"include", "folder"} & layers[name].keys():
            problems.add(key, "is not allowed in an included file", "this key in the stack's document", file=name)
    merged: dict[str, Any] = {}
    for layer in (*layers.values(), document):
        merged = merge(merged, layer)
    merged.pop("include", None)

    def origin(path: Path) -> str | None:
        holders = [name for name, layer in layers.items() if is_given(layer, path)]
        return holders[-1] if holders and not is_given(document, path) else None

    problems.origin, problems.document = origin, merged
    return merged


def check_text(data: Any, problems: Problems) -> None:
    """Add a problem for each text that no file and no command line can hold, or that Pulumi has changed."""
    for path, text in texts_in(data):
        if re.search("[\0\ud800-\udfff]", text):
            problems.add(path, "has a character that is no text", "text in UTF-8, without NUL")
        elif TIME.fullmatch(text):
            problems.add(path, "is a time to Pulumi", "the value in quotes", value=text)


def read_intent(document: Mapping[str, Any], problems: Problems) -> Intent:
    """Check every section of the merged document."""
    known = set(FleetModel.model_fields)
    problems.read(FleetModel, {key: value for key, value in document.items() if key not in known}, (), beside=document)
    named = problems.read(FleetModel, {"inventory": document.get("inventory") or []}, ())
    consul, renamed = document.get("consul"), document.get("renamed")
    plain = {"registries": document.get("registries") or {}}
    plain |= {key: document[key] for key in ("folder", "seed_number", *(known & CONFIGS.keys())) if key in document}
    simple = problems.read(FleetModel, plain, ()) or FleetModel()
    return Intent(
        inventory=named.inventory if named else None,
        limits=read_section(Limits, document, ("limits",), problems),
        deadlines=read_section(Deadlines, document, ("deadlines",), problems),
        ready=read_section(ReadyModel, document, ("ready",), problems),
        docker=read_section(DockerSpec, document, ("docker",), problems),
        consul=problems.read(Download, consul, ("consul",)) if consul is not None else None,
        boot=_read_boot(document.get("boot"), problems),
        systems=read_entries(SystemModel, document, "systems", problems, named=False),
        hooks=read_entries(HookModel, document, "hooks", problems),
        tuning=read_entries(TuningModel, document, "tuning", problems),
        registries=simple.registries,
        settings=read_section(HostSettingsModel, document, ("settings",), problems),
        folder=simple.folder,
        renamed=problems.read(Renamed, renamed, ("renamed",)) if renamed is not None else None,
        seed_number=simple.seed_number,
        features=feature_values(simple),
        hosts=read_entries(HostIntent, document, "hosts", problems),
        clusters=read_entries(ClusterModel, document, "clusters", problems, partly=True),
        pools=read_entries(PoolModel, document, "pools", problems),
    )


def _read_boot(given: Any, problems: Problems) -> dict[Path, BootModel | None]:
    """Read a boot service or a list of them, by path. An invalid one is None."""
    if given is None or given == []:
        return {}
    services: dict[Path, Any] = {("boot", at): each for at, each in enumerate(given)} if isinstance(given, list) else {}
    return {path: problems.read(BootModel, each, path) for path, each in (services or {("boot",): given}).items()}
