"""The last and next runs of a cluster's scheduled jobs."""

from dataclasses import asdict, dataclass
from typing import Any

from metalswarm.cluster.scheduled_job import Job
from metalswarm.cluster.verdict import describe_differences
from metalswarm.context import Context
from metalswarm.errors import ClusterError, HostError
from metalswarm.features.schedules.plan import FEATURE, PROGRAM
from metalswarm.features.status import ClusterView, FeatureStatus
from metalswarm.features.timers.host import check_timers
from metalswarm.host.installation import observe_program
from metalswarm.model.finding import REFRESH, STATUS, Cure, Finding, Run
from metalswarm.ssh.session import Ssh
from metalswarm.swarm.managers import open_manager
from metalswarm.swarm.supervision.scheduled import read_jobs
from metalswarm.swarm.supervision.steady import read_clock


@dataclass(frozen=True)
class JobStatus:
    """A scheduled job.

    :ivar last_success: a Unix time; 0 without one.
    """

    service: str
    schedule: str
    running: bool
    last_success: int
    fault: str
    summary: str

    @classmethod
    def of(cls, job: Job, now: int) -> JobStatus:
        record = job.record
        return cls(job.name, record.schedule, job.replicas > 0, record.succeeded, job.fault(now), _summary(job, now))


def _summary(job: Job, now: int) -> str:
    try:
        cron, record = job.cron, job.record
    except ValueError:
        return "never runs"
    last = f"last succeeded at {cron.spell(record.succeeded)}" if record.succeeded else "has no successful run yet"
    if job.task and job.task.state == "pending":
        return f"{last}, and waits for a node"
    if job.replicas:
        return f"{last}, and is running"
    return f"{last}, and is due at {cron.spell(cron.next_after(now))}"


@dataclass(frozen=True)
class ClusterJobs(FeatureStatus):
    """The scheduled jobs of a cluster.

    :ivar manager: the one that has answered.
    :ivar faults: of the timers.
    """

    key = "schedules"

    cluster: str
    manager: str
    jobs: tuple[JobStatus, ...]
    faults: tuple[Finding, ...] = ()

    @property
    def subject(self) -> str:
        return f"the scheduled jobs of {self.cluster}"

    def problems(self) -> list[Finding]:
        return [*self.faults, *(self._problem(job) for job in self.jobs if job.fault)]

    def _problem(self, job: JobStatus) -> Finding:
        again = Run.on_host(self.manager, f"docker service scale --detach {job.service}=1")
        cure = Cure(
            t"correct the cause, then run {again}, which starts a run",
            remark=t". {Run('metalswarm logs', job.service)} shows the output of the last one",
        )
        subject = f"job {job.service} in {self.cluster}"
        return Finding.fault("job-failed", subject, f"{subject}: {job.fault}", cure)

    def lines(self) -> list[str]:
        return [f"{self.cluster}: job {job.service} {job.summary}" for job in self.jobs]

    def to_dict(self) -> dict[str, Any]:
        return {"cluster": self.cluster, "jobs": [asdict(job) for job in self.jobs], "good": not self.problems()}


def observe(ctx: Context, view: ClusterView) -> ClusterJobs | None:
    """Return None for a cluster without scheduled jobs."""
    cluster = view.cluster
    if not view.has_schedules:
        return None
    try:
        with open_manager(ctx, cluster.id) as (api, _):
            jobs, now, manager = read_jobs(api), int(read_clock(api).timestamp()), api.host
    except (ClusterError, HostError) as error:
        what = f"the scheduled jobs of {cluster.name} were not checked: {error.brief}"
        unknown = Finding.fault("jobs-unknown", f"cluster {cluster.name}", what, Cure(t"run {STATUS} again"))
        return ClusterJobs(cluster.name, "", (), (unknown,))
    statuses = tuple(JobStatus.of(job, now) for job in sorted(jobs, key=lambda job: job.name))
    return ClusterJobs(cluster.name, manager, statuses, check_timers(ctx, cluster.managers, PROGRAM, _check_timer))


def _check_timer(ssh: Ssh) -> Finding | None:
    if differences := FEATURE.plan(True, observe_program(ssh, PROGRAM)).differences:
        text = f"{ssh.access.host}: {describe_differences(differences)}"
        return Finding.fault("timer-differs", f"host {ssh.access.host}", text, Cure("run ", REFRESH))
    return None
