"""Check that programs of release 4067d1b call."""

from __future__ import annotations

from collections.abc import Mapping

from metalswarm.settings.spec import Fleet

__all__ = ["check_plugin"]


def check_plugin(fleet: Fleet, environment: Mapping[str, str]) -> None:
    """Do nothing: no setting needs the plugin of `pulumi_docker` any more."""
