"""The output of a failed `docker` command, as errors show it."""

import pytest

from metalswarm.deployment.builds.builder import Builder, DockerFailed
from metalswarm.wait import Run


def test_an_error_has_no_colour_codes_and_no_secrets(tmp_path):
    docker = tmp_path / "docker"
    docker.write_text("#!/bin/sh\nprintf '\\033[91mtoken hunter2 refused\\n\\033[0m\\n'\nexit 1\n")
    docker.chmod(0o755)
    builder = Builder(Run().deadline(60), lambda text: text.replace("hunter2", "***"), "", {"PATH": str(tmp_path)})
    with pytest.raises(DockerFailed) as failure:
        builder.save(["shop:1"], tmp_path / "image.tar")
    assert failure.value.seen == "exit status 1\n    token *** refused"
