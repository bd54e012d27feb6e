"""The service that tries the next version of a routed service: its settings, and its routes. No I/O."""

import re
import zlib
from collections.abc import Mapping
from typing import Any

from metalswarm.deployment.images import IMAGE_LABEL, has_hand_image, image_of
from metalswarm.deployment.objects import Entry, labels_of
from metalswarm.features.https.program.routes import TRIAL_LABEL, lower_keys
from metalswarm.swarm.spec import OWNER_LABEL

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


def may_run_twice(service: Entry) -> bool:
    return ((service.get("deploy") or {}).get("update_config") or {}).get("order") == "start-first"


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


def keeps_image(current: Entry, written: str) -> bool:
    """`docker stack deploy` keeps the digest of an image whose name has not changed."""
    return labels_of(current).get(IMAGE_LABEL) == written and not has_hand_image(current)


def is_same_version(current: Entry, trial: Entry) -> bool:
    """Return True if the deployment will leave the containers of a service as they are."""
    old, new = ({**entry["Spec"]["TaskTemplate"]["ContainerSpec"], "Image": ""} for entry in (current, trial))
    return old == new and keeps_image(current, labels_of(trial)[IMAGE_LABEL])


def start_period_of(trial: Entry) -> float:
    """Return the seconds in which a failed health check does not count."""
    check = trial["Spec"]["TaskTemplate"]["ContainerSpec"].get("Healthcheck") or {}
    return float(check.get("StartPeriod") or 0) / 1e9


def with_one_task(trial: Entry, current: Entry) -> Entry:
    template = trial["Spec"]["TaskTemplate"]
    if keeps_image(current, labels_of(trial)[IMAGE_LABEL]):
        template = {**template, "ContainerSpec": {**template["ContainerSpec"], "Image": image_of(current)}}
    return {**trial["Spec"], "TaskTemplate": template, "Mode": {"Replicated": {"Replicas": 1}}}


def with_routes(trial: Entry, labels: Mapping[str, str]) -> Entry:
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
    return {**trial["Spec"], "Labels": {**labels_of(trial), **copies}}


def _with_copied_names(option: str, value: str, defined: set[tuple[str, str]]) -> str:
    kind = {"service": "services", "middlewares": "middlewares"}.get(option.lower().rpartition(".")[2])
    if kind is None:
        return value
    names = (name.strip().removesuffix("@swarm") for name in value.split(","))
    return ",".join(name + _SUFFIX if (kind, name) in defined else name for name in names)
