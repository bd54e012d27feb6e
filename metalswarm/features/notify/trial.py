"""The test message that a manager posts before it takes a webhook into use."""

import hashlib
import json
from contextlib import suppress
from importlib.resources import files

from metalswarm.context import Context
from metalswarm.errors import HostError, MetalError
from metalswarm.features.notify.spec import NotifySpec, read_urls
from metalswarm.features.notify.tick import SETTINGS
from metalswarm.host.connection import connect_quietly
from metalswarm.host.packages import PROXY
from metalswarm.host.script import HostScript
from metalswarm.settings.secrets.credentials import correction
from metalswarm.ssh.session import Ssh
from metalswarm.volumes.stock.copies import off_limits

ACCEPTED = "/var/lib/metalswarm-notify/accepted"
"""Has the digest of the last URL that has accepted a test message from this host."""

_POST = HostScript("webhook.py", f'{PROXY}\nexec python3 -IS -c "$@"')


def try_webhook(ctx: Context, ssh: Ssh, spec: NotifySpec | None) -> list[str]:
    """Post a test message, unless the URL has accepted one from this manager. Return warnings.

    :raises MetalError: a URL that is new to the cluster refuses it. A URL that is already in use causes only a
        warning, so that an outage of its server blocks no upgrade and no repair of a host.
    """
    if spec is None or not spec.manager:
        return []
    host, (url, _) = ssh.access.host, read_urls(spec, ctx.credentials)
    digest = hashlib.sha256(url.encode()).hexdigest()
    if ssh.read(ACCEPTED) == digest.encode():
        return []
    program = files(__package__).joinpath("webhook.py").read_text("utf-8")
    message = f"{spec.cluster}: test message from {host}; the faults of this cluster will be posted here"
    if refusal := _POST.run(ssh, program, message, stdin=url, what="cannot post a test message").strip():
        error = _refused(spec, host, refusal)
        if not (_has_url(ssh, url) or _is_on_another_manager(ctx, host, url)):
            raise error
        return [error.text]
    ssh.write(ACCEPTED, digest, mode=0o600)
    ctx.run.progress(f"{host}: the webhook has accepted a test message")
    return []


def _refused(spec: NotifySpec, host: str, refusal: str) -> MetalError:
    store = correction(f"metalswarm:secret-{spec.webhook}")
    if refusal.startswith("HTTP status"):
        next_step = f"store the right URL with {store}, and run `pulumi up`. A URL of Discord must end with /slack"
    else:
        next_step = f"let {host} reach the webhook's server, or store the right URL with {store}, and run `pulumi up`"
    what = f"the webhook in secret {spec.webhook} has not accepted a test message"
    return MetalError(what, host=host, seen=refusal, next_step=next_step)


def _has_url(ssh: Ssh, url: str) -> bool:
    return json.dumps({"webhook": url})[1:-1].encode() in (ssh.read(SETTINGS) or b"")


def _is_on_another_manager(ctx: Context, host: str, url: str) -> bool:
    managers = ctx.fleet.clusters[str(ctx.fleet.hosts[host].cluster)].managers
    for other in managers:
        if other != host and not off_limits(ctx, other) and ctx.saved_host_key(other):
            with suppress(HostError):  # a silent manager proves nothing
                if _has_url(connect_quietly(ctx, other), url):
                    return True
    return False
