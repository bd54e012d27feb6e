"""The certificate service on a manager."""

import json
from collections.abc import Collection
from dataclasses import asdict, replace

from metalswarm.compose.syntax.names import HTTPS, PROXY_DIRECTORY
from metalswarm.consul import spec as consul
from metalswarm.context import Context
from metalswarm.errors import HostError
from metalswarm.features.contract import OnHost
from metalswarm.features.demotion import postpone_until_demotion
from metalswarm.features.https.client import commands_of, lego_path, provide_lego, remove_other_downloads
from metalswarm.features.https.credentials import read_variables, with_method
from metalswarm.features.https.files import COMMAND, HOME, PROGRAM, SETTINGS
from metalswarm.features.https.managers import usable_managers
from metalswarm.features.https.plan import FEATURE
from metalswarm.features.https.program.settings import DNS_VARIABLES, Settings
from metalswarm.features.https.spec import HttpsRole
from metalswarm.host.connection import connect
from metalswarm.host.installation import install_program, observe_program, remove_units
from metalswarm.host.program import HostProgram, ProgramState
from metalswarm.host.script import HostScript
from metalswarm.parallel import in_parallel
from metalswarm.pki.secrets import derive
from metalswarm.settings.secrets.credentials import Credentials
from metalswarm.settings.sections.https import HttpsSpec
from metalswarm.settings.spec import Fleet

# The proxy's directory itself stays: a proxy that still runs would not see a new one.
_EMPTY_PROXY = f"rm -rf {PROXY_DIRECTORY}/*"
_AFTER_DEMOTION = HostScript.load(__package__, "after_demotion.sh")


class Unprepared(dict[str, HostError]):
    """The managers that have refused the settings in this run. A release need not wait for them."""


class Host(OnHost[HttpsRole, ProgramState]):
    def observe(self) -> ProgramState:
        if self.spec is None:
            # The command is removed last. The proxy's files may stay until a demotion.
            return ProgramState(self.change.expected and self.ssh.read(COMMAND.installed) is not None)
        return observe_program(self.ssh, self._program(self.spec))

    @classmethod
    def before_update(cls, ctx: Context, old: Fleet, erased: Collection[str]) -> None:
        """Refuse another lego or provider on the running managers. All others are tested when they are prepared."""

        def test(host: str) -> None:
            role = FEATURE.spec(ctx.fleet, host)
            assert role is not None
            try:
                ssh = connect(ctx, host)
            except HostError:
                return
            provide_lego(ctx, ssh, role, settings_of(role))

        for cluster in ctx.fleet.clusters.values():
            former = old.clusters.get(cluster.id)
            if cluster.https and former and _method_of(former.https) != _method_of(cluster.https):
                in_parallel(test, sorted({*usable_managers(ctx, cluster)} & {*former.hosts} - {*erased}))

    def prepare(self) -> None:
        if self.spec is None:
            return
        try:
            provide_lego(self.ctx, self.ssh, self.spec, settings_of(self.spec))
        except HostError as error:
            self.ctx.shared(Unprepared)[self.host] = error
            raise

    def apply(self) -> str:
        if self.spec:
            self._install(self.spec)
        else:
            self._remove()
        return ""

    def after_return(self) -> None:
        if self.spec is None:
            self._empty_proxy_if_demoted()

    def after_demotion(self) -> None:
        self.ssh.script(_EMPTY_PROXY)

    def _empty_proxy_if_demoted(self) -> None:
        """Spare a proxy that still serves: an update removes this feature long before it demotes the manager."""
        _AFTER_DEMOTION.run(self.ssh, PROXY_DIRECTORY, f"{HTTPS}_proxy")

    def _install(self, role: HttpsRole) -> None:
        ssh = self.ssh
        ssh.run(["install", "-d", "-m", "700", HOME, PROXY_DIRECTORY])
        install_program(self.ctx, ssh, self._program(role))
        remove_other_downloads(ssh, role)

    def _remove(self) -> None:
        remove_units(self.ctx, self.ssh, PROGRAM)
        cluster = self.ctx.fleet.clusters.get(self.change.old.cluster) if self.change.old else None
        if cluster and not cluster.https:
            try:
                COMMAND.run(self.ssh, "forget")
            except HostError as error:
                self.warnings = [f"Consul may keep encrypted certificates under {consul.HTTPS_PREFIX}: {error.brief}"]
        self.ssh.run(["rm", "-rf", "--", HOME])
        if cluster and cluster.https and self.host in {*cluster.hosts} - {*cluster.managers}:
            self._empty_proxy_if_demoted()
        elif not (cluster and cluster.https and postpone_until_demotion(self)):
            self.ssh.script(_EMPTY_PROXY)
        self.ssh.remove(COMMAND.installed)

    def _program(self, role: HttpsRole) -> HostProgram:
        files = {
            **PROGRAM.files,
            # The credentials come first, because a release begins as soon as it finds the new settings.
            f"{HOME}/{DNS_VARIABLES}": json.dumps(read_variables(role, self.ctx.credentials)),
            SETTINGS: render_settings(role, self.ctx.credentials),
            f"{HOME}/key": derive(self.ctx.credentials.seed(role.seed_number), role.cluster, "https").hex(),
        }
        return replace(PROGRAM, files=files, commands=commands_of(role))


def _method_of(https: HttpsSpec | None) -> object:
    return https and (https.dns, https.lego)


def render_settings(role: HttpsRole, credentials: Credentials) -> str:
    return json.dumps(asdict(settings_of(with_method(role, credentials))), indent=2)


def settings_of(role: HttpsRole) -> Settings:
    return Settings(
        email=role.email,
        server=role.server,
        ca=role.ca,
        address=role.address,
        proxies=list(role.proxies),
        seed_number=role.seed_number,
        home=HOME,
        proxy_directory=PROXY_DIRECTORY,
        prefix=consul.HTTPS_PREFIX,
        consul_binary=consul.BINARY,
        consul_port=consul.HTTPS_PORT,
        consul_ca=f"{consul.TLS_FOLDER}/ca.pem",
        token_header=consul.TOKEN_HEADER,
        lego=lego_path(role),
        dns_provider=role.dns.provider if role.dns else "",
        dns_zones=list(role.dns.zones if role.dns else ()),
        dns_resolvers=list(role.dns.resolvers if role.dns else ()),
        method=role.method,
    )
