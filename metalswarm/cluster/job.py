"""Jobs, as a swarm lists them. The managers' timers run this module too, with Python 3.9 and its standard library.

A job of ours is a replicated or global service whose completed tasks do not restart. Swarm's own job modes are not
safe: a manager that has led twice starts each task twice, and then repeats the job without end (moby/moby#53632).
Other programs may still have created jobs in those modes.
"""

from __future__ import annotations

from metalswarm.cluster.timer_records import Entry

JOB_LABEL = "metalswarm.job"
"""Label of a job's containers."""


def run_of(template: Entry) -> str:
    """Return what the tasks of one run have in common; empty unless this is the template of a job of ours."""
    is_ours = JOB_LABEL in ((template.get("ContainerSpec") or {}).get("Labels") or {})
    return str(template.get("ForceUpdate", 0)) if is_ours else ""


def mode_of(spec: Entry) -> str:
    """Return the mode that a service stands for: `Replicated`, `Global`, `ReplicatedJob` or `GlobalJob`."""
    mode = str(next(iter(spec.get("Mode") or ()), "Replicated"))
    return f"{mode.removesuffix('Job')}Job" if run_of(spec.get("TaskTemplate") or {}) else mode


def is_job(service: Entry) -> bool:
    return mode_of(service["Spec"]).endswith("Job")


def completions_of(spec: Entry) -> int:
    """Return how many tasks of a replicated job must complete; 0 for other services."""
    if mode_of(spec) != "ReplicatedJob":
        return 0
    (mode,) = spec["Mode"].values()
    return int(mode.get("Replicas", mode.get("TotalCompletions", mode.get("MaxConcurrent", 1))))
