"""Changes of Docker stacks in the comment of a pull request."""

from pathlib import Path
from typing import Any

import pytest
import yaml

from metalswarm.compose.normal_form import has_docker
from tests.engine.ci import Checkout
from tests.unit.review.github import Github, serve

pytestmark = [
    pytest.mark.usefixtures("compose_bin"),
    pytest.mark.engine,
    pytest.mark.skipif(not has_docker(), reason="needs the docker command, version 23 or newer"),
]

PULL = 12
WEB = {"image": "shop:1.4", "environment": {"PASSWORD": "${PASSWORD}"}, "deploy": {"replicas": 3}}
STACK: dict[str, Any] = {"files": "shop.yml", "environment": {"PASSWORD": "hunter2"}}


def edit(stack: dict[str, Any] | None) -> dict[str, Any]:
    return {"clusters": {"blue": {"stacks": {"shop": stack} if stack else {}}}}


def test_a_comment_names_what_happens_to_services_and_no_value(pulumi_bin: Path, tmp_path: Path) -> None:
    checkout = Checkout.create(tmp_path / "checkout", pulumi_bin)
    file = checkout.project.folder / "shop.yml"
    file.write_text(yaml.safe_dump({"services": {"web": WEB}}))
    checkout.commit(edit(STACK))
    checkout.project.up().expect()
    checkout.branch("shop")

    def comment() -> str:
        with serve(Github()) as github:
            ended = checkout.run("preview", github, PULL)
            assert ended.code == 0, ended.output
            assert "hunter" not in ended.output
            return "".join(github.texts(PULL))

    assert comment() == ""
    file.write_text(yaml.safe_dump({"services": {"web": {**WEB, "image": "shop:1.5"}}}))
    shown = comment()
    assert "- blue: tasks of service shop\\_web are replaced, 1 at a time (image shop:1.4 to shop:1.5)" in shown
    checkout.commit(edit({**STACK, "environment": {"PASSWORD": "hunter3"}}))
    shown = comment()
    assert "(environment.PASSWORD, image shop:1.4 to shop:1.5)" in shown
    assert "hunter" not in shown
    checkout.commit(edit(None))
    assert "- blue: stack shop is removed with its services; the hosts keep the volumes" in comment()
