"""The program that starts scheduled jobs. It runs on the managers, with Python 3.9 and its standard library."""
# ruff: noqa: T201

from __future__ import annotations

import time
from dataclasses import asdict, replace

from metalswarm.cluster.scheduled_job import Job, JobRecord, scheduled_jobs
from metalswarm.cluster.timer_records import content_of
from metalswarm.features.timers.engine import Engine, EngineError

_SOCKET = "/run/docker.sock"
_OUTPUT_LINES, _OUTPUT_BYTES = 200, 16384


def main() -> None:
    engine = Engine(_SOCKET)
    try:
        if engine.is_running() and engine.is_leader():
            tick(engine, int(time.time()))
    except EngineError as error:  # as during an election
        print(error)


def tick(engine: Engine, now: int) -> None:
    if _advance_all(engine, now):
        _advance_all(engine, now)  # a job that has ended becomes idle at once


def _advance_all(engine: Engine, now: int) -> bool:
    """Return True if a run has ended. The trouble of one job does not hold up the others."""
    has_ended = False
    for job in scheduled_jobs(engine.get("/configs"), engine.snapshot()):
        try:
            has_ended |= _advance(engine, job, now).phase == "ended"
        except EngineError as error:
            print(f"{job.name}: {error}")
        except ValueError as error:
            print(f"{job.name}: its schedule {error}")
    return has_ended


def _advance(engine: Engine, job: Job, now: int) -> JobRecord:
    decision = job.decide(now)
    record = decision.record
    if (job.record.phase, record.phase) == ("running", "ended"):
        record = replace(record, output=_read_output(engine, job))
    if asdict(record) != content_of(job.config):
        engine.write_record(job.record_name, job.config, asdict(record))
        _log(job, record)
    if decision.replicas is not None and decision.replicas != job.replicas:
        _scale(engine, job, decision.replicas)
    elif record.phase == "idle" and job.runs_on_rollback:
        _scale(engine, job, 0)  # each update makes the present spec the previous one
    return record


def _scale(engine: Engine, job: Job, replicas: int) -> None:
    # Without a change of the template, an old task on a dead node would count as the replica.
    service = (job.service.restarted() if replicas else job.service).scaled(replicas)
    engine.request("POST", f"/services/{service.id}/update?version={service.version}", service.spec)


def _log(job: Job, record: JobRecord) -> None:
    if record.fault and record.fault != job.record.fault:
        print(f"{job.name}: {record.fault}")
    if record.started != job.record.started:
        print(f"{job.name}: its run of {job.cron.spell(record.due)} starts")
    if record.succeeded != job.record.succeeded:
        print(f"{job.name}: its run of {job.cron.spell(record.due)} has succeeded")


def _read_output(engine: Engine, job: Job) -> str:
    task = job.task
    if task is None or task.state not in ("running", "complete", "failed", "shutdown"):
        return ""
    try:
        stream = engine.request("GET", f"/tasks/{task.id}/logs?stdout=1&stderr=1&tail={_OUTPUT_LINES}", timeout=5)
    except EngineError as error:
        return f"(the output could not be read: {error})\n"
    if not task.has_terminal:
        stream = _without_frames(stream)
    return stream[-_OUTPUT_BYTES:].decode(errors="replace")


def _without_frames(stream: bytes) -> bytes:
    """Remove the eight bytes before each frame; the last four are its length. Source: API reference, attach."""
    parts, start = [], 8
    while start <= len(stream):
        length = int.from_bytes(stream[start - 4 : start], "big")
        parts.append(stream[start : start + length])
        start += length + 8
    return b"".join(parts)
