"""The two requests of RFC 8555 that lego lacks: a revocation by the certificate's own key, and an account's end."""

from __future__ import annotations

import base64
import json
import re
import ssl
import subprocess
import tempfile
from email.message import Message
from http.client import HTTPException
from typing import Any
from urllib.error import HTTPError
from urllib.request import Request, urlopen

from .plan import Certificate
from .settings import HttpsError, Settings

_KEY_COMPROMISE = 1
# The start of a public key of the curve P-256 in DER, which lego uses. The two coordinates follow.
_P256 = bytes.fromhex("3059301306072a8648ce3d020106082a8648ce3d03010703420004")


class _Refused(HttpsError):
    """An error of the protocol, whose `kind` is like `alreadyRevoked`."""

    def __init__(self, problem: dict[str, str]) -> None:
        self.kind = problem.get("type", "").rpartition(":")[2]
        super().__init__(" ".join(f"{self.kind}: {problem.get('detail', '')}".split())[:400])


class Acme:
    """The server of the settings. Both requests can be repeated."""

    def __init__(self, settings: Settings) -> None:
        self._settings, self._tls = settings, ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        if settings.ca:
            self._tls.load_verify_locations(cadata=settings.ca)
        else:
            self._tls.load_default_certs()
        try:
            directory = json.loads(self._send("GET", settings.server)[1])
            self._urls = {name: directory[name] for name in ("newNonce", "newAccount", "revokeCert")}
        except (ValueError, KeyError) as error:
            raise HttpsError(f"{settings.server} is not the directory of an ACME server") from error

    def revoke(self, certificate: Certificate) -> None:
        """Sign with the certificate's own key, which needs no account and proves the compromise."""
        leaf = _encode(_openssl("x509", "-outform", "DER", stdin=certificate.chain.encode()))
        try:
            self._post(self._urls["revokeCert"], certificate.key, {"certificate": leaf, "reason": _KEY_COMPROMISE})
        except _Refused as error:
            if error.kind != "alreadyRevoked":
                raise

    def deactivate(self, key: str) -> None:
        """Deactivate the account of a key. The server answers `unauthorized` if that has been done."""
        try:
            account = self._post(self._urls["newAccount"], key, {"onlyReturnExisting": True})["Location"]
            self._post(account, key, {"status": "deactivated"}, account)
        except _Refused as error:
            if error.kind not in ("accountDoesNotExist", "unauthorized"):
                raise

    def _post(self, url: str, key: str, payload: dict[str, Any], account: str = "") -> Message:
        nonce = self._send("HEAD", self._urls["newNonce"])[0]["Replay-Nonce"]
        signer = {"kid": account} if account else {"jwk": _public_key(key)}
        header = {"alg": "ES256", "nonce": nonce, "url": url, **signer}
        protected, content = (_encode(json.dumps(part).encode()) for part in (header, payload))
        signature = self._sign(key, f"{protected}.{content}".encode())
        return self._send("POST", url, {"protected": protected, "payload": content, "signature": signature})[0]

    def _sign(self, key: str, text: bytes) -> str:
        with tempfile.NamedTemporaryFile("w", dir=self._settings.home) as file:
            file.write(key)
            file.flush()
            signature = _openssl("dgst", "-sha256", "-sign", file.name, stdin=text)
        numbers = re.findall(rb"INTEGER +:(\w+)", _openssl("asn1parse", "-inform", "DER", stdin=signature))
        return _encode(b"".join(int(number, 16).to_bytes(32, "big") for number in numbers))

    def _send(self, method: str, url: str, body: dict[str, str] | None = None) -> tuple[Message, bytes]:
        headers = {"User-Agent": "metalswarm", "Content-Type": "application/jose+json"}
        request = Request(url, json.dumps(body).encode() if body else None, headers, method=method)
        try:
            with urlopen(request, timeout=20, context=self._tls) as answer:
                return answer.headers, answer.read()
        except (OSError, HTTPException) as error:
            if isinstance(error, HTTPError) and body and "json" in error.headers.get_content_type():
                raise _Refused(json.load(error)) from error
            raise HttpsError(f"{url}: {error}") from error


def _public_key(key: str) -> dict[str, str]:
    public = _openssl("pkey", "-pubout", "-outform", "DER", stdin=key.encode())
    if not public.startswith(_P256):
        raise HttpsError("its key is not of the type P-256")
    return {"kty": "EC", "crv": "P-256", "x": _encode(public[-64:-32]), "y": _encode(public[-32:])}


def _encode(data: bytes) -> str:
    return base64.urlsafe_b64encode(data).decode().rstrip("=")


def _openssl(*arguments: str, stdin: bytes) -> bytes:
    return subprocess.check_output(["openssl", *arguments], input=stdin)
