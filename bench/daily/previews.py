"""The preview of a new image tag, in projects with many Docker stacks and with one."""

import tempfile
from collections.abc import Sequence
from dataclasses import replace

from bench.daily.cluster import PLAIN, set_image
from bench.figures import say
from tests.engine.project import Project


def measure_previews(projects: Sequence[Project], rounds: int) -> tuple[list[list[float]], list[list[float]]]:
    """Return the seconds of each project: with the cache of the preview before, and with an empty one."""
    warm: list[list[float]] = [[] for _ in projects]
    cold: list[list[float]] = [[] for _ in projects]
    for number in range(1, rounds + 1):
        for project, with_cache, without in zip(projects, warm, cold, strict=True):
            with tempfile.TemporaryDirectory() as cache:
                fresh = replace(project, environment={**project.environment, "METALSWARM_CACHE": cache})
                without.append(_preview(fresh, "app:first"))
                with_cache.append(_preview(fresh, "app:second"))
        say(f"preview {number} of {rounds}: " + ", ".join(f"{seconds[-1]:.1f} s" for seconds in (*warm, *cold)))
    return warm, cold


def _preview(project: Project, image: str) -> float:
    set_image(project, PLAIN, image)
    outcome = project.preview().expect()
    assert f"to {image}" in outcome.output, outcome.output
    return outcome.seconds
