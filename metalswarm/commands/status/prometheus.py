"""Status of a stack in the text format of Prometheus. No I/O."""

from collections.abc import Iterable, Iterator, Mapping
from itertools import starmap

from metalswarm.bmc.interface import Health
from metalswarm.commands.status.findings import LAYERS
from metalswarm.commands.status.report import UNKNOWN, FleetStatus
from metalswarm.features.backups.status import ClusterBackups
from metalswarm.features.notify.status import NotifyStatus
from metalswarm.features.schedules.status import ClusterJobs
from metalswarm.settings.validate import natural

_HEALTH = (*Health, UNKNOWN)


def format_metrics(found: FleetStatus, stack: str) -> str:
    """Return all metrics. Each is a gauge with the label `stack`.

    :param stack: name of the Pulumi stack.
    """
    hosts = [
        ({"host": name, "cluster": found.hosts[name].cluster or ""}, found.hosts[name])
        for name in sorted(found.hosts, key=natural)
    ]
    services = [
        ({"cluster": each.cluster, "service": service.name}, service)
        for each in found.stacks
        for service in each.services
    ]
    backups = [({"cluster": one.cluster, "volume": one.name}, one.backup) for one in found.volumes if one.backup]
    repositories = [
        fault for feature in found.features if isinstance(feature, ClusterBackups) for fault in feature.faults
    ]

    def gauge(name: str, meaning: str, samples: Iterable[tuple[Mapping[str, str], int]]) -> str:
        name = f"metalswarm_{name}"
        lines = [f"{name}{{{_labels({'stack': stack, **labels})}}} {int(value)}\n" for labels, value in samples]
        return "".join([f"# HELP {name} {meaning}\n", f"# TYPE {name} gauge\n", *lines]) if lines else ""

    return "".join(
        (
            gauge("good", "1 if all hosts and services match the configuration.", [({}, found.good)]),
            gauge("updating", "1 while an update runs.", [({}, found.updating)]),
            gauge("host_good", "1 if the host matches the configuration.", ((own, host.good) for own, host in hosts)),
            gauge("host_on_hold", "1 if the host is on hold.", ((own, bool(host.hold)) for own, host in hosts)),
            gauge(
                "host_check_good",
                "1 if this check of the host passes.",
                (
                    ({**own, "check": layer}, good)
                    for own, host in hosts
                    for layer in LAYERS
                    if (good := getattr(host, layer).good) is not None
                ),
            ),
            gauge(
                "host_hardware_health",
                "1 for the current health of the host's hardware, 0 for the other states.",
                (
                    ({**own, "state": state}, host.hardware.state == state)
                    for own, host in hosts
                    for state in _HEALTH
                    if host.hardware.state in _HEALTH
                ),
            ),
            gauge(
                "host_certificate_expiry_timestamp_seconds",
                "Unix time at which this certificate of the host expires.",
                (
                    ({**own, "certificate": one.layer}, int(one.end.timestamp()))
                    for own, host in hosts
                    for one in host.expiries
                ),
            ),
            gauge("service_tasks_running", "Number of running tasks.", ((own, one.running) for own, one in services)),
            gauge("service_tasks_desired", "Number of desired tasks.", ((own, one.wanted) for own, one in services)),
            gauge(
                "service_recent_restarts",
                "Number of failed tasks that Swarm has replaced in the last hour.",
                ((labels, service.restarts) for labels, service in services),
            ),
            gauge(
                "volume_backup_age_seconds",
                "Age of the volume's last backup.",
                ((own, one.age) for own, one in backups if one.age is not None),
            ),
            gauge(
                "volume_backup_good",
                "1 unless the volume's backup is overdue.",
                ((own, not one.fault) for own, one in backups),
            ),
            gauge(
                "backup_repository_faults",
                "Number of backup repositories that are unreachable, full or damaged.",
                [({}, len(repositories))] if backups or repositories else [],
            ),
            *starmap(gauge, _timer_metrics(found)),
        )
    )


def _timer_metrics(status: FleetStatus) -> Iterator[tuple[str, str, Iterable[tuple[Mapping[str, str], int]]]]:
    clusters = [feature for feature in status.features if isinstance(feature, ClusterJobs)]
    jobs = [({"cluster": cluster.cluster, "service": job.service}, job) for cluster in clusters for job in cluster.jobs]
    yield "job_good", "1 unless a scheduled run has failed or was missed.", [(own, not job.fault) for own, job in jobs]
    successes = [(own, job.last_success) for own, job in jobs if job.last_success]
    yield "job_last_success_timestamp_seconds", "Unix time at which a run last succeeded.", successes
    notifiers = [feature for feature in status.features if isinstance(feature, NotifyStatus)]
    deliveries = [({"cluster": notifier.cluster}, not notifier.faults) for notifier in notifiers]
    yield "notify_good", "1 unless messages or heartbeats cannot be delivered.", deliveries


def _labels(labels: Mapping[str, str]) -> str:
    escapes = str.maketrans({"\\": r"\\", '"': r"\"", "\n": r"\n"})
    return ",".join(f'{name}="{value.translate(escapes)}"' for name, value in labels.items())
