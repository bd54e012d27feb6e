"""Refusal of log options that the built-in log driver lacks. With them, no task would start."""

from metalswarm.compose.checked import CheckedService
from metalswarm.settings.spec import EngineRule, Fleet

# Source: moby, daemon/logger: local/local.go (LogOptKeys) and factory.go (builtInLogOpts). Newer engines have more.
_OF_LOCAL = {"compress", "max-file", "max-size", "max-buffer-size", "mode"}


def check_log_options(service: CheckedService, fleet: Fleet) -> None:
    logging = service.settings.get("logging") or {}
    options = sorted(key for key in logging.get("options") or () if key not in _OF_LOCAL and key[:6] != "cache-")
    if options and not logging.get("driver") and any(_has_built_in_driver(fleet, host) for host in service.fitting):
        what = f"has {', '.join(options)}, which the default log driver `local` refuses"
        allowed = "`docker.daemon.log-driver: json-file` in the stack file, or `driver: json-file` for a new service"
        service.refuse_update(("logging", "options"), what, allowed)


def _has_built_in_driver(fleet: Fleet, name: str) -> bool:
    host = fleet.hosts[name]
    is_chosen = {"log-driver", "log-opts"} & {*fleet.docker.daemon, *host.daemon}
    return host.engine is not EngineRule.KEEP and not is_chosen
