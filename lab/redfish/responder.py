"""Redfish BMC: resources, login, sessions, resets and boot overrides."""

import base64
import copy
import hashlib
import hmac
import json
import re
import secrets
import threading
import time
from collections.abc import Mapping
from dataclasses import dataclass, field, replace
from http import HTTPStatus
from typing import Any

from lab.faults.rules import ActiveFaults
from lab.machine.bios import Bios
from lab.redfish.behaviour import Action, Behaviour, Etag, Mode, Rules
from lab.redfish.bios import bios_documents, change_bios
from lab.redfish.hardware import hardware_documents
from lab.redfish.http import Certificate, Reply, Request, Server, refusal
from lab.redfish.media import VirtualMedia
from lab.redfish.resources import (
    POLICIES,
    RedfishMachine,
    RedfishMemoryMachine,
    SystemSpec,
    accounts,
    documents,
    normal,
)


def _refuse_boot(behaviour: Behaviour, boot: Mapping[str, Any], shown: Mapping[str, Any]) -> Reply | None:
    """Refuse a boot override that this BMC does not take.

    :param shown: the present `Boot` of the system.
    """
    if behaviour.mode is Mode.REQUIRED and "BootSourceOverrideMode" not in boot:
        return refusal(
            400,
            "Base.1.8.PropertyMissing",
            "The property BootSourceOverrideMode is a required property and must be included in the request.",
        )
    if behaviour.mode is Mode.REFUSED and "BootSourceOverrideMode" in boot:
        return refusal(400, "Base.1.8.PropertyNotWritable", "BootSourceOverrideMode is a read only property")
    target = boot.get("BootSourceOverrideTarget")
    if target == "None" and not behaviour.none_target:
        return refusal(400, "Base.1.8.PropertyValueNotInList", "BootSourceOverrideTarget None is not supported")
    offered = shown.get("BootSourceOverrideTarget@Redfish.AllowableValues")
    if offered and target not in (None, "None", *offered):
        return refusal(400, "Base.1.8.PropertyValueNotInList", f"BootSourceOverrideTarget {target} is not in the list")
    return None


def _is_recorded(boot: Mapping[str, Any]) -> bool:
    """Recognise a `Boot` from a recorded answer, which shows only the properties that its BMC has."""
    return "BootSourceOverrideEnabled" in boot


_SESSIONS = re.compile(r"/redfish/v1/(SessionService/)?Sessions(/(?P<id>[^/]+))?$")
_RESET = re.compile(r"(?P<system>.+/Systems/[^/]+)/Actions/ComputerSystem\.Reset$")
_ACCOUNTS = "/redfish/v1/AccountService/Accounts"
_ACCOUNT = f"{_ACCOUNTS}/2"
_OPPOSITES = {"On": ("On", "ForceOn"), "Off": ("ForceOff", "GracefulShutdown")}
_POLICY = "PowerRestorePolicy"
_OVERRIDE = ("BootSourceOverrideEnabled", "BootSourceOverrideTarget", "BootSourceOverrideMode")


@dataclass
class Responder:
    """Redfish BMC, which serves until :meth:`close`.

    :ivar tree: documents by path, without power state, boot override and restore policy.
    :ivar machines: systems by path; by default in memory, as the documents describe them.
    :ivar certificate: certificate for HTTPS; None for HTTP.
    :ivar faults: faults of the first system's hardware; None to show no hardware besides `tree`.
    :ivar bios: BIOS settings of the first system; None for none.
    :ivar media: virtual drives; None for none.
    :ivar log: all requests, as (method, path, authentication: "", "basic" or "session").
    :ivar logins: number of sessions so far.
    :ivar changes: number of stored passwords.
    """

    user: str
    password: str
    tree: dict[str, dict[str, Any]] = field(default_factory=lambda: documents([SystemSpec()]))
    machines: dict[str, RedfishMachine] = field(default_factory=dict)
    behaviour: Behaviour = field(default_factory=Behaviour)
    certificate: Certificate | None = None
    address: str = "127.0.0.1"
    port: int = 0
    rules: Rules = field(default_factory=Rules)
    faults: ActiveFaults | None = None
    bios: Bios | None = None
    media: VirtualMedia | None = None
    log: list[tuple[str, str, str]] = field(default_factory=list)
    logins: int = 0
    most_open: int = 0
    bad_logins: int = 0
    changes: int = 0

    def __post_init__(self) -> None:
        self._lock = threading.RLock()
        self._tokens: dict[str, str] = {}
        self._away_until = 0.0
        self._settled_at = 0.0
        self._coming = (float("inf"), "")
        for path, document in self.tree.items():
            if re.search(r"/Systems/[^/]+$", path) and path not in self.machines:
                self.machines[path] = _in_memory(document)
        self.tree |= accounts(_ACCOUNTS)
        if self.media:
            self.media.add_to(self.tree)
        self._server = Server(self._answer, self.address, self.port, self.certificate)
        self.port = self._server.port

    @property
    def machine(self) -> RedfishMemoryMachine:
        """Return the first system."""
        machine = next(iter(self.machines.values()))
        assert isinstance(machine, RedfishMemoryMachine)
        return machine

    @property
    def open_sessions(self) -> int:
        return len(self._tokens)

    def fault(self, rule: Mapping[str, Any]) -> None:
        self.rules.add(rule)

    def occupy(self, sessions: int) -> None:
        """Open sessions of other clients, which never end."""
        with self._lock:
            self._tokens |= {secrets.token_hex(4): secrets.token_hex(8) for _ in range(sessions)}

    def restart(self, seconds: float) -> None:
        """End all sessions, and answer 503 for some seconds."""
        with self._lock:
            self._tokens.clear()
            self._away_until = time.monotonic() + seconds

    def password_now(self) -> str:
        """Return the valid password; a new one may become valid after some seconds."""
        with self._lock:
            if time.monotonic() >= self._coming[0]:
                self.password, self._coming = self._coming[1], (float("inf"), "")
            return self.password

    def show(self, certificate: Certificate) -> None:
        """Show another certificate from the next connection on."""
        self._server.use(certificate)

    def close(self) -> None:
        self._server.close()

    def asked(self, method: str, path: str = "") -> int:
        """Count the requests with this method and path."""
        return sum(1 for known, where, _ in self.log if known == method and re.search(path, where))

    # Requests

    def _answer(self, request: Request) -> Reply | None:
        rule = self.rules.take(request.method, request.path)
        if rule is not None and rule.latency:
            self._server.pause(rule.latency)
        with self._lock:
            self.password_now()
            admitted = self._admitted(request)
            self.log.append((request.method, request.path, admitted or ""))
            if rule is None or rule.action is Action.SERVE:
                return self._serve(request, admitted)
            if rule.action is Action.CUT:
                return replace(self._serve(request, admitted), cut=True)
            if rule.action in (Action.APPLY, Action.LOSE):
                self._serve(request, admitted)
        if rule.action is Action.HANG:
            self._server.pause(3600)
        if rule.action in (Action.HANG, Action.DROP, Action.LOSE):
            return None
        if rule.action is Action.IGNORE:
            return Reply(HTTPStatus.NO_CONTENT)
        late = {"Retry-After": str(rule.retry_after)} if rule.retry_after else {}
        return refusal(rule.status, rule.message, rule.text, late)

    def _serve(self, request: Request, admitted: str | None) -> Reply:
        path = normal(request.path)
        if time.monotonic() < self._away_until:
            return refusal(503, "Base.1.8.ServiceTemporarilyUnavailable")
        if path == "/redfish/v1" and request.method == "GET":
            return self._document(path)
        if (match := _SESSIONS.search(path)) and request.method == "POST":
            return self._log_in(request)
        if admitted is None:
            challenge = (
                {"WWW-Authenticate": 'Basic realm="BMC"'} if self.behaviour.basic and self.behaviour.advertise else {}
            )
            return refusal(401, "Base.1.8.NoValidSession", headers=challenge)
        if match and request.method == "DELETE":
            return self._log_out(match["id"] or "")
        if request.method == "POST" and (reset := _RESET.match(path)):
            return self._reset(reset["system"], request.body)
        return self._resource(path, request)

    def _resource(self, path: str, request: Request) -> Reply:
        if self.media and (reply := self.media.answer(path, request)):
            return reply
        if path not in self.tree and path not in self._hardware():
            return refusal(404, "Base.1.8.ResourceMissingAtURI")
        if self.behaviour.must_change and path != _ACCOUNT:
            return refusal(403, "Base.1.8.PasswordChangeRequired", arguments=[_ACCOUNT])
        if request.method == "GET":
            return self._page(self._document(path), path, request.path.partition("?$skip=")[2])
        if request.method == "PATCH":
            return self._patch(path, request)
        return refusal(405, "Base.1.8.OperationNotAllowed")

    # Login

    def _admitted(self, request: Request) -> str | None:
        if token := request.headers.get("x-auth-token"):
            return "session" if token in self._tokens.values() else None
        kind, _, given = request.headers.get("authorization", "").partition(" ")
        if kind.lower() != "basic":
            return None
        pair = base64.b64decode(given).decode()
        if self.behaviour.basic and hmac.compare_digest(pair, f"{self.user}:{self.password}"):
            return "basic"
        self.bad_logins += 1
        return None

    def _log_in(self, request: Request) -> Reply:
        if not self.behaviour.session_service:
            return refusal(404, "Base.1.8.ResourceMissingAtURI")
        if (request.body.get("UserName"), request.body.get("Password")) != (self.user, self.password):
            self.bad_logins += 1
            return refusal(401, "Base.1.8.ResourceAtUriUnauthorized")
        if len(self._tokens) >= self.behaviour.slots:
            return refusal(*self.behaviour.full)
        name, token = secrets.token_hex(4), secrets.token_hex(16)
        self._tokens[name] = token
        self.logins += 1
        self.most_open = max(self.most_open, len(self._tokens))
        where = f"{normal(request.path)}/{name}"
        scheme = "https" if self.certificate else "http"
        located = {"X-Auth-Token": token, "Location": f"{scheme}://{self.address}:{self.port}{where}"}
        return Reply(HTTPStatus.CREATED, {"@odata.id": where, "Id": name, "UserName": self.user}, located)

    def _log_out(self, name: str) -> Reply:
        if self._tokens.pop(name, None) is None:
            return refusal(404, "Base.1.8.ResourceMissingAtURI")
        return Reply(HTTPStatus.NO_CONTENT)

    # Resources

    def _hardware(self) -> dict[str, dict[str, Any]]:
        """Return the documents that follow the faults and the BIOS, and their properties in those of `tree`."""
        system = next(iter(self.machines), "")
        found = hardware_documents(system, self.faults) if self.faults else {}
        if self.bios:
            found |= bios_documents(system, self.bios, self.behaviour)
            found.setdefault(system, {})["Bios"] = {"@odata.id": f"{system}/Bios"}
        return found

    def _document(self, path: str) -> Reply:
        document = copy.deepcopy(self.tree.get(path, {})) | self._hardware().get(path, {})
        if path == _ACCOUNT or (self.behaviour.namesakes and path.startswith(f"{_ACCOUNTS}/")):
            document["UserName"] = self.user
        machine = self.machines.get(path) or self.machines.get(path.rpartition("/")[0])
        if path in self.machines:
            document["PowerState"] = self.machines[path].power()
        if machine is not None and _POLICY in document:
            document[_POLICY] = machine.restore()
        if machine is not None and any(key.startswith("BootSourceOverride") for key in document.get("Boot", ())):
            shown = document["Boot"]
            keys = [
                key for key in _OVERRIDE if key in shown or key != "BootSourceOverrideMode" or not _is_recorded(shown)
            ]
            document["Boot"] = {**shown, **{key: value for key, value in machine.boot().items() if key in keys}}
        return Reply(HTTPStatus.OK, document, {"ETag": tag} if (tag := self._tag(path, document)) else {})

    def _page(self, reply: Reply, path: str, skip: str) -> Reply:
        """Return one page of a collection."""
        members, first = (reply.body or {}).get("Members"), int(skip or 0)
        if not self.behaviour.page or members is None:
            return reply
        after = first + self.behaviour.page
        following = {"Members@odata.nextLink": f"{path}?$skip={after}"} if after < len(members) else {}
        return replace(reply, body={**(reply.body or {}), "Members": members[first:after], **following})

    def _tag(self, path: str, document: Mapping[str, Any]) -> str:
        if self.behaviour.etag is Etag.NONE or not ("Boot" in document or "Attributes" in document or path == _ACCOUNT):
            return ""
        shown = [
            document.get("Boot"),
            document.get(_POLICY),
            document.get("Attributes"),
            path == _ACCOUNT and self.changes,
        ]
        strong = '"' + hashlib.sha256(json.dumps(shown, sort_keys=True).encode()).hexdigest()[:12] + '"'
        return f"W/{strong}" if self.behaviour.etag is Etag.WEAK else strong

    def _reset(self, system: str, body: Mapping[str, Any]) -> Reply:
        machine = self.machines.get(system)
        if machine is None:
            return refusal(404, "Base.1.8.ResourceMissingAtURI")
        action = self.tree[system]["Actions"]["#ComputerSystem.Reset"]
        info = self.tree.get(normal(str(action.get("@Redfish.ActionInfo", ""))), {})
        offered = action.get("ResetType@Redfish.AllowableValues") or info["Parameters"][0]["AllowableValues"]
        kind = str(body.get("ResetType"))
        if kind not in offered:
            return refusal(400, "Base.1.8.ActionParameterNotSupported", f"ResetType {kind} is not supported")
        state = machine.state if isinstance(machine, RedfishMemoryMachine) else machine.power()
        if state == "Paused" and kind in ("On", "ForceOn"):
            return Reply(HTTPStatus.NO_CONTENT)
        if kind in _OPPOSITES.get(state, ()):
            return refusal(self.behaviour.same_state, "Base.1.8.NoOperation", f"the system is {state} already")
        if kind in _OPPOSITES["On"] and time.monotonic() < self._settled_at:
            text = f"The value {kind} for the parameter ResetType conflicts with the present state"
            return refusal(409, "Base.1.19.ActionParameterValueConflict", text)
        machine.reset(kind)
        if kind in _OPPOSITES["Off"]:
            self._settled_at = time.monotonic() + self.behaviour.settles
        return Reply(HTTPStatus.NO_CONTENT)

    def _patch(self, path: str, request: Request) -> Reply:
        if self.bios and path.endswith("/Bios/Pending"):
            return self._unmet(path, request) or change_bios(self.bios, self.behaviour, request.body)
        if path not in self.tree:
            return refusal(400, "Base.1.8.PropertyNotWritable")
        if _POLICY in request.body:
            return self._keep_policy(path, request)
        if path == _ACCOUNT and isinstance(request.body.get("Password"), str):
            return self._keep_password(path, request)
        boot = request.body.get("Boot")
        machine = self.machines.get(path) or self.machines.get(path.rpartition("/")[0])
        if not isinstance(boot, dict) or machine is None or "Boot" not in self.tree[path]:
            return refusal(400, "Base.1.8.PropertyNotWritable")
        if (settings := self.tree[path].get("@Redfish.Settings")) and self._takes_boot(settings):
            return refusal(400, "Base.1.8.PropertyNotWritable", "changes belong to the settings resource")
        if (unmet := self._unmet(path, request)) is not None:
            return unmet
        refused = _refuse_boot(self.behaviour, boot, self.tree[path]["Boot"])
        if refused is not None:
            return refused
        if self.behaviour.mode is Mode.FORGOTTEN and "BootSourceOverrideMode" not in boot:
            boot = {**boot, "BootSourceOverrideMode": "Legacy"}
        machine.set_boot(boot)
        return Reply(HTTPStatus.OK, {})

    def _keep_policy(self, path: str, request: Request) -> Reply:
        document, wanted = self.tree[path], request.body[_POLICY]
        machine = self.machines.get(path) or self.machines.get(path.rpartition("/")[0])
        if machine is None or _POLICY not in document:
            return refusal(400, "Base.1.8.PropertyUnknown")
        if (unmet := self._unmet(path, request)) is not None:
            return unmet
        if wanted not in document.get(f"{_POLICY}@Redfish.AllowableValues", POLICIES):
            return refusal(400, "Base.1.8.PropertyValueNotInList", f"{_POLICY} {wanted} is not in the list")
        if self.behaviour.forgets_restore > 0:
            self.behaviour.forgets_restore -= 1
        else:
            machine.set_restore(str(wanted))
        return Reply(HTTPStatus.OK, {})

    def _keep_password(self, path: str, request: Request) -> Reply:
        if (unmet := self._unmet(path, request)) is not None:
            return unmet
        wanted = request.body["Password"]
        if self.behaviour.refuses_passwords:
            return refusal(400, "Base.1.8.PropertyValueFormatError", f"The value {wanted} for Password is not allowed")
        if self.behaviour.forgets_passwords > 0:
            self.behaviour.forgets_passwords -= 1
            return Reply(HTTPStatus.OK, {})
        self.changes += 1
        kept = wanted[: self.behaviour.keeps_letters or None]
        if self.behaviour.applies_after:
            # The present password changes nothing, even while another one waits to become valid.
            self._coming = (
                self._coming if kept == self.password else (time.monotonic() + self.behaviour.applies_after, kept)
            )
            return Reply(HTTPStatus.OK, {})
        self.password = kept
        self.behaviour.must_change = False
        if self.behaviour.ends_sessions:
            self._tokens.clear()
        return Reply(HTTPStatus.OK, {})

    def _unmet(self, path: str, request: Request) -> Reply | None:
        """Check the precondition of a change; return the refusal if it does not hold."""
        wanted = str(self._document(path).headers.get("ETag", "")).removeprefix("W/")
        matched = request.headers.get("if-match")
        if self.behaviour.etag is Etag.REQUIRED and matched is None:
            return refusal(428, "Base.1.8.PreconditionRequired")
        if self.behaviour.etag is Etag.BROKEN and matched is not None:
            return refusal(412, "Base.1.8.PreconditionFailed")
        if self.behaviour.etag is not Etag.NONE and matched not in (None, wanted):
            return refusal(412, "Base.1.8.PreconditionFailed")
        return None

    def _takes_boot(self, settings: Mapping[str, Any]) -> bool:
        there = self.tree.get(normal(settings["SettingsObject"]["@odata.id"]), {})
        return "BootSourceOverrideTarget@Redfish.AllowableValues" in there.get("Boot", {})


def _in_memory(document: Mapping[str, Any]) -> RedfishMemoryMachine:
    machine = RedfishMemoryMachine(
        state=str(document.get("PowerState", "Off")), policy=str(document.get(_POLICY, POLICIES[0]))
    )
    shown = document.get("Boot", {})
    machine.override |= {key: str(shown[key]) for key in _OVERRIDE if shown.get(key)}
    return machine
