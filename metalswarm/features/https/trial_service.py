"""The service that tries the next version of a routed service: its settings, and its routes. No I/O."""

import re
import zlib
from collections.abc import Mapping
from typing import Any

from metalswarm.deployment.images import has_hand_image
from metalswarm.features.https.program.routes import lower_keys
from metalswarm.model.entries import Entry
from metalswarm.model.labels import IMAGE_LABEL, OWNER_LABEL, TRIAL_LABEL
from metalswarm.model.service import Service

_SUFFIX = "--trial"
_LONGEST_NAME = 63
_DEFINITION = re.compile(r"(traefik\.\w+\.(routers|services|middlewares)\.)([^.]+)(\..+)", re.IGNORECASE)


def trial_name(stack: str, service: str) -> str:
    """Return the trial's name within its stack."""
    room = _LONGEST_NAME - len(f"{stack}_{_SUFFIX}")
    if len(service) > room:
        service = f"{service[: max(room - 4, 0)]}{zlib.crc32(service.encode()) % 0x10000:04x}"
    return service + _SUFFIX


def deploy_labels(service: Entry) -> dict[str, str]:
    """Return the labels of a service in a deployment's document, as Swarm will have them."""
    labels = (service.get("deploy") or {}).get("labels") or {}
    return {key: str(value).replace("$$", "$") for key, value in labels.items()}


def trial_settings(name: str, service: Entry) -> dict[str, Any]:
    """Return a copy of a service without replicas, to which no name, port or route leads."""
    deploy = service["deploy"]
    labels = {TRIAL_LABEL: name, **{key: value for key, value in deploy["labels"].items() if key == OWNER_LABEL}}
    kept = {key: deploy[key] for key in ("placement", "resources") if key in deploy}
    return {
        **{key: value for key, value in service.items() if key != "ports"},
        "networks": dict.fromkeys(service["networks"]),
        "deploy": {
            **kept,
            "replicas": 0,
            "labels": labels,
            "endpoint_mode": "dnsrr",
            "restart_policy": {"condition": "none"},
        },
    }


def keeps_image(current: Service, written: str) -> bool:
    """`docker stack deploy` keeps the digest of an image whose name has not changed."""
    return current.labels.get(IMAGE_LABEL) == written and not has_hand_image(current)


def is_same_version(current: Service, trial: Service) -> bool:
    """Return True if the deployment will leave the containers of a service as they are."""
    old, new = ({**service.container, "Image": ""} for service in (current, trial))
    return old == new and keeps_image(current, trial.labels[IMAGE_LABEL])


def with_one_task(trial: Service, current: Service) -> Service:
    is_kept = keeps_image(current, trial.labels[IMAGE_LABEL])
    return (trial.with_container(Image=current.image) if is_kept else trial).scaled(1)


def with_routes(trial: Service, labels: Mapping[str, str]) -> Service:
    """Give a trial a copy of each route in the labels, with its middlewares and with the next higher priority."""
    keys = [key for key in map(_DEFINITION.fullmatch, labels) if key]
    defined = {(key[2].lower(), key[3]) for key in keys}
    copies = {"traefik.enable": "true"}
    for key in keys:
        copies[f"{key[1]}{key[3]}{_SUFFIX}{key[4]}"] = _with_copied_names(key[4], labels[key[0]], defined)
    for key in keys:
        if key[4].lower() == ".rule":
            written = lower_keys(labels).get(f"{key[1]}{key[3]}.priority".lower(), "")
            priority = int(written) if re.fullmatch(r"-?[1-9]\d*", written) else len(labels[key[0]])
            name = f"{key[1]}{key[3]}{_SUFFIX}.priority"
            copies = {other: value for other, value in copies.items() if other.lower() != name.lower()}
            copies[name] = str(priority + 1)
    return trial.with_labels(copies)


def _with_copied_names(option: str, value: str, defined: set[tuple[str, str]]) -> str:
    kind = {"service": "services", "middlewares": "middlewares"}.get(option.lower().rpartition(".")[2])
    if kind is None:
        return value
    names = (name.strip().removesuffix("@swarm") for name in value.split(","))
    return ",".join(name + _SUFFIX if (kind, name) in defined else name for name in names)
