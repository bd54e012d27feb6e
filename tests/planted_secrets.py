"""A project with a secret in each place where a user can put one, and a text in which programs have printed them all.

Each secret has a token like `planted4dotenv`, which no quoting changes, so one pattern finds every leak.
"""

import json
import re
import shlex
from pathlib import Path
from typing import Any
from urllib.parse import quote

from tests.unit.small_fleet import document, write_inventory

_ODD = 'it\'s "{}" $öx\\y'
_KEY = "-----BEGIN OPENSSH PRIVATE KEY-----\n{0}1\n{0}2\n-----END OPENSSH PRIVATE KEY-----\n"

STORED = {
    "METALSWARM_BMC_DEFAULT": "admin:planted4bmc",
    "METALSWARM_SSH_OTHER": _KEY.format("planted4ssh"),
    "METALSWARM_PASSPHRASE_OTHER": "a planted4passphrase",
    "METALSWARM_MANAGER_DEFAULT": "planted4manager",
    "METALSWARM_HOOK_JOIN": "planted4hook\n",
    "METALSWARM_REGISTRY_HUB": '{"user": "shop", "password": "planted4registry"}',
    "METALSWARM_SECRET_DB": _ODD.format("planted4variable"),
    "METALSWARM_SECRET_TLS": _KEY.format("planted4external"),
    "METALSWARM_SECRET_OPS": "http://127.0.0.1:9/planted4webhook",
    "METALSWARM_SECRET_S3": "AWS_ACCESS_KEY_ID=shop\nAWS_SECRET_ACCESS_KEY=planted4s3/+=\n",
    "METALSWARM_SECRET_DNS": "CF_DNS_API_TOKEN=planted4dns\n",
}
_DOTENV, _ENV_FILE, _OLD_ENV_FILE = "planted4dotenv", "postgres://shop:planted4url@db/shop", _ODD.format("planted4old")
_FILES = {
    "shop/key.json": '{\n  "token": "planted4file"\n}\n',
    "shop/npmrc": "registry=https://npm.test/\r\n//npm.test/:_authToken=planted4build\r\n",
    "wiki/password": "planted4oldfile",
}
_SHOP = """
services:
  web:
    build: {context: ., secrets: [npmrc]}
    command: ["serve", "--password=${CACHE}"]
    environment: {DB: "${DB}"}
    env_file: web.env
    healthcheck: {test: "check ${CACHE}"}
    labels: {token: "${CACHE}"}
    secrets: [key, tls]
secrets: {key: {file: key.json}, npmrc: {file: npmrc}, tls: {external: true}}
"""
_WIKI = """
services: {wiki: {image: "wiki:1", env_file: wiki.env, secrets: [password]}}
secrets: {password: {file: password}}
"""


def plant(project: Path) -> dict[str, Any]:
    """Write the files, and return the fleet. It needs :data:`STORED` in the environment."""
    files = _FILES | {
        "shop/compose.yaml": _SHOP,
        "shop/Dockerfile": "FROM scratch\nCOPY . .\n",
        "shop/.env": f"CACHE={_DOTENV}\n",
        "shop/web.env": f"DATABASE_URL={_ENV_FILE}\n",
        "wiki/stack.yaml": _WIKI,
        "wiki/wiki.env": f"PASSWORD={_OLD_ENV_FILE}\n",
    }
    for name, text in files.items():
        (project / name).parent.mkdir(exist_ok=True)
        (project / name).write_bytes(text.encode())
    write_inventory(project, n1={"blank": True}, n2={"blank": True})
    fleet = document()
    shop = {"files": "shop/compose.yaml", "compose": True, "build": True, "secrets": {"DB": "db", "tls": "tls"}}
    fleet["pools"] = {"core": fleet["pools"]["core"]}
    fleet["registries"] = {"registry.test": "hub"}
    fleet["clusters"]["blue"] |= {
        "stacks": {"shop": shop, "wiki": {"files": "wiki/stack.yaml"}},
        "notify": "ops",
        "https": {"email": "ops@shop.test", "dns": {"provider": "cloudflare", "credentials": "dns"}},
        "backup": {"automatic": False, "volumes": {"to": "s3:https://s3.test/shop", "credentials": "s3"}},
    }
    return fleet


def printed(*more: str) -> str:
    """Return all secrets as programs print them: line by line with a prefix, quoted, and the passwords alone."""
    secrets = [*STORED.values(), *_FILES.values(), _DOTENV, _ENV_FILE, _OLD_ENV_FILE, *more]
    lines = [f"#7 0.21 {line}" for secret in secrets for line in secret.splitlines()]
    quoted = [form(secret) for secret in secrets for form in (json.dumps, repr, shlex.quote, _in_url)]
    alone = ["planted4bmc", "planted4registry", "planted4s3/+=", "planted4url", "planted4file", "planted4build"]
    return "\n".join([*lines, *quoted, *alone, "planted4dns"])


def _in_url(secret: str) -> str:
    return quote(secret, safe="")


def leaks(text: str) -> set[str]:
    return set(re.findall(r"planted4[a-z]+", text))
