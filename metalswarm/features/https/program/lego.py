"""Calls of lego. Versions 4 and 5 differ in their options, their log and the files of an account."""

from __future__ import annotations

import json
import os
import re
import subprocess
from collections.abc import Mapping
from dataclasses import dataclass, field
from pathlib import Path

from metalswarm.masking import Mask, as_variables

from .settings import HttpsError, Settings

_HELP_SECONDS = 30
_NOISE = re.compile(
    r"^[\d/]+ [\d:]+ |^(\[\S+\] )+|^obtain certificate: .*? had a problem: "
    r"|acme: error: \d+ :: |urn:ietf:params:acme:error:"
)


@dataclass(frozen=True)
class Lego:
    """An installed lego.

    :ivar variables: the DNS provider's credentials. Only lego's environment gets them, which only root can read.
    """

    settings: Settings
    major: int
    variables: Mapping[str, str] = field(repr=False)

    @classmethod
    def find(cls, settings: Settings, variables: Mapping[str, str]) -> Lego:
        """Ask for the version. Debian's build calls itself `dev`, so the options decide in that case."""
        version = _ask(settings.lego, "--version")
        if number := re.match(r"lego version v?(\d+)\.", version):
            major = int(number[1])
        elif "--http.port" in _ask(settings.lego, "--help"):
            major = 4
        else:
            major = 5 if "--http.address" in _ask(settings.lego, "run", "--help") else 0
        if major not in (4, 5):
            raise HttpsError.own("lego is neither version 4 nor 5", " ".join(version.split())[:100] or "no version")
        return cls(settings, major, variables)

    def order(self, work: Path, domain: str, seconds: float) -> None:
        """Leave the account and the certificate in `work`."""
        environment = {**os.environ, **self.variables}
        if self.settings.ca:
            (work / "ca.pem").write_text(self.settings.ca)
            environment["LEGO_CA_CERTIFICATES"] = str(work / "ca.pem")
        try:
            done = subprocess.run(
                self._command(work, domain),
                env=environment,
                stdin=subprocess.DEVNULL,
                stdout=subprocess.PIPE,
                stderr=subprocess.STDOUT,
                encoding="utf-8",
                errors="replace",
                timeout=seconds,
                check=False,
            )
        except subprocess.TimeoutExpired:
            words = f"did not finish within {seconds:.0f} s"
            raise HttpsError(f"the order at {self.settings.server} {words}", f"the order {words}") from None
        except OSError as error:
            raise HttpsError.own("lego cannot be started", error.strerror) from error
        if done.returncode:
            reason = self._reason(done.stdout)
            raise HttpsError(reason) if reason else HttpsError.own(f"lego ended with status {done.returncode}")

    def _command(self, work: Path, domain: str) -> list[str]:
        settings = self.settings
        options = ["--accept-tos", f"--email={settings.email}", f"--server={settings.server}", f"--path={work}"]
        options.append(f"--domains={domain}")
        if settings.uses_dns(domain):
            options += [f"--dns={settings.dns_provider}", *(f"--dns.resolvers={one}" for one in settings.dns_resolvers)]
        else:
            options += ["--http", f"--http.{'port' if self.major == 4 else 'address'}={settings.challenge_address}"]
        return [settings.lego, *([*options, "run"] if self.major == 4 else ["--log.format=json", "run", *options])]

    def _reason(self, output: str) -> str:
        """Return the last error. A provider may quote its request, so the credentials are masked before the cut."""
        mask = Mask(as_variables({value: name for name, value in self.variables.items()}))
        line = output.strip().rpartition("\n")[2].strip()
        try:
            record = json.loads(line)
            line = str(record.get("error") or record["msg"])
        except (ValueError, KeyError, AttributeError):  # version 4 logs plain text
            pass
        return " ".join(_NOISE.sub("", mask(line)).split())[:400]


def _ask(*command: str) -> str:
    try:
        done = subprocess.run(
            command, stdin=subprocess.DEVNULL, capture_output=True, text=True, timeout=_HELP_SECONDS, check=False
        )
    except subprocess.TimeoutExpired as error:
        raise HttpsError.own(f"lego cannot be started: it has not answered within {_HELP_SECONDS} s") from error
    except OSError as error:
        raise HttpsError.own("lego cannot be started", error.strerror) from error
    return done.stdout
