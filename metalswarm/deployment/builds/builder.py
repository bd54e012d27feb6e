"""This machine's `docker` command, with its own engine or that of a host. Logins and SSH agents stay here."""

import os
import shutil
import subprocess
import tempfile
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from dataclasses import dataclass, field, replace
from pathlib import Path

from metalswarm.compose.builds.spec import Build, Recipe
from metalswarm.deployment.command import client_settings
from metalswarm.errors import MetalError
from metalswarm.local.workstation import docker_temporary
from metalswarm.model.labels import BUILT_LABEL
from metalswarm.ssh.session import Ssh
from metalswarm.swarm.tasks.task_errors import plain_lines
from metalswarm.wait import Deadline, Pending, wait_until

_SOCKET = "/var/run/docker.sock"
_ENGINE_VARIABLES = ("DOCKER_CONTEXT", "DOCKER_TLS", "DOCKER_TLS_VERIFY", "DOCKER_CERT_PATH")
_ASK_SECONDS = 20
_LONGEST_VARIABLE = 64 * 1024
_SHOWN_LINES = 25
_TAIL_BYTES = 64 * 1024


class DockerFailed(MetalError):
    """A `docker` command has failed. `seen` has the end of its output."""


@dataclass(frozen=True)
class Builder:
    """The command, for one engine.

    :ivar mask: takes secrets out of a text.
    :ivar host: that has the engine; empty for this machine.
    """

    deadline: Deadline
    mask: Callable[[str], str]
    host: str = ""
    environment: Mapping[str, str] = field(default_factory=lambda: dict(os.environ), repr=False)

    @contextmanager
    def on(self, ssh: Ssh) -> Iterator[Builder]:
        """Use the engine of a host during the block."""
        kept = {name: value for name, value in self.environment.items() if name not in _ENGINE_VARIABLES}
        with ssh.tunnel_socket(_SOCKET, ["docker", "-H", f"unix://{_SOCKET}", "system", "dial-stdio"]) as path:
            environment = {**kept, "DOCKER_HOST": f"unix://{path}", "BUILDX_BUILDER": "default"}
            yield replace(self, host=ssh.access.host, environment=environment)

    @property
    def place(self) -> str:
        return self.host or "this machine"

    def answers(self) -> bool:
        return bool(self._ask("version", "--format={{.Server.Version}}"))

    def architecture_of(self, image: str) -> str:
        """Return Docker's name of an image's architecture; empty without the image."""
        return self._ask("image", "inspect", "--format={{.Architecture}}", image)

    def build(self, build: Build, architecture: str) -> None:
        """Build the images, unless the engine has them."""
        if all(self.architecture_of(image) == architecture for image in build.images):
            return
        for base in build.recipe.bases:
            self.build(base, architecture)
        recipe, what = build.recipe, f"the build of {build.images[0]} for {architecture} on {self.place}"
        options, variables = self._values(recipe)
        options += [f"--platform=linux/{architecture}", f"--label={BUILT_LABEL}=true", *recipe.options, *recipe.hints]
        options += [f"--tag={image}" for image in build.images]
        has_buildx = self.environment.get("DOCKER_BUILDKIT") != "0" and self._ask("buildx", "version")
        options += ["--load", "--progress=plain"] if has_buildx else ["--force-rm"]
        # An attestation makes an index of the image, which the classic image store cannot hold.
        variables["BUILDX_NO_DEFAULT_ATTESTATIONS"] = "1"
        with tempfile.TemporaryDirectory(prefix="metalswarm-build-", dir=docker_temporary()) as directory:
            self._run(what, ["build", *options, *_copy_inputs(recipe, Path(directory))], variables)
        if (made := self.architecture_of(build.images[0])) != architecture:
            self._ask("image", "rm", *build.images)
            raise DockerFailed(f"{what} has failed", seen=f"the image's architecture is {made or 'unknown'}")

    def save(self, images: Sequence[str], archive: Path) -> None:
        with tempfile.TemporaryDirectory(prefix="metalswarm-image-", dir=docker_temporary()) as directory:
            saved = Path(directory, archive.name)
            self._run(f"the export of {images[0]}", ["image", "save", f"--output={saved}", *images], {})
            shutil.move(saved, archive)

    def push(self, image: str, login: tuple[str, str] | None) -> None:
        """Push with the user's own login, because that of the hosts often can only pull. Then try theirs."""
        what, command = f"the push of {image} from {self.place}", ["image", "push", image]
        try:
            self._run(what, command, {})
        except DockerFailed:
            if login is None:
                raise
            self.deadline.run.progress(self.mask(f"{what} has failed; trying the login in `registries`"))
            with self._logged_in(image.partition("/")[0], login) as variables:
                self._run(what, command, variables)

    @contextmanager
    def _logged_in(self, registry: str, login: tuple[str, str]) -> Iterator[dict[str, str]]:
        """Yield the variables for a private configuration with the same engine."""
        own = Path(self.environment.get("DOCKER_CONFIG") or Path.home() / ".docker")
        with tempfile.TemporaryDirectory(prefix="metalswarm-login-", dir=docker_temporary()) as directory:
            Path(directory, "config.json").write_bytes(client_settings({registry: login}))
            Path(directory, "contexts").symlink_to(own.resolve() / "contexts")
            yield {"DOCKER_CONFIG": directory, "DOCKER_CONTEXT": self._ask("context", "show")}

    def _values(self, recipe: Recipe) -> tuple[list[str], dict[str, str]]:
        """Return the options for arguments and secrets, and the variables that keep them out of the process list."""
        options, variables = [], {}
        for name, value in recipe.arguments.items():
            if self.mask(value) == value:
                options.append(f"--build-arg={name}={value}")
            else:
                options.append(f"--build-arg={name}")
                variables[name] = value
        for number, (name, content) in enumerate(recipe.secrets.items()):
            if _fits_variable(content):
                options.append(f"--secret=id={name},env=METALSWARM_BUILD_{number}")
                variables[f"METALSWARM_BUILD_{number}"] = os.fsdecode(content)
        return options, variables

    def _ask(self, *arguments: str) -> str:
        """Return the output of a quick command; empty if it fails."""
        try:
            done = subprocess.run(
                ["docker", *arguments], env=self.environment, capture_output=True, timeout=_ASK_SECONDS, check=True
            )
        except OSError, subprocess.SubprocessError:
            return ""
        return done.stdout.decode().strip()

    def _run(self, what: str, arguments: Sequence[str], variables: Mapping[str, str]) -> None:
        """Run a long command, and show its latest line as progress."""
        what, environment = self.mask(what), {**self.environment, **variables}
        self.deadline.run.progress(f"starting {what}")
        with (
            tempfile.TemporaryFile(dir=docker_temporary()) as log,
            subprocess.Popen(
                ["docker", *arguments], env=environment, stdin=subprocess.DEVNULL, stdout=log, stderr=log
            ) as process,
        ):

            def has_ended() -> bool | Pending:
                return process.poll() is not None or Pending("".join(self._tail(log.fileno())[-1:]) or "no output yet")

            try:
                next_step = "run `pulumi up` again, which continues from Docker's cache"
                wait_until(f"{what} has ended", has_ended, deadline=self.deadline, next_step=next_step)
            finally:
                _stop(process)
            if process.returncode:
                lines = [f"exit status {process.returncode}", *self._tail(log.fileno())]
                raise DockerFailed(f"{what} has failed", seen="\n    ".join(lines))

    def _tail(self, log: int) -> list[str]:
        text = os.pread(log, _TAIL_BYTES, max(0, os.fstat(log).st_size - _TAIL_BYTES)).decode(errors="replace")
        return plain_lines(self.mask(text))[-_SHOWN_LINES:]


def _fits_variable(content: bytes) -> bool:
    return b"\0" not in content and len(content) < _LONGEST_VARIABLE


def _stop(process: subprocess.Popen[bytes]) -> None:
    process.terminate()
    try:
        process.wait(timeout=3)
    except subprocess.TimeoutExpired:
        process.kill()


def _copy_inputs(recipe: Recipe, directory: Path) -> Iterator[str]:
    """Copy the files of a build, and yield the arguments that name them."""
    (directory / "Dockerfile").write_bytes(recipe.dockerfile)
    # The copy has no ignored files. This overrides its .dockerignore, which a Dockerfile's own rules may contradict.
    (directory / "Dockerfile.dockerignore").write_text("# nothing\n")
    yield f"--file={directory / 'Dockerfile'}"
    for number, (name, context) in enumerate(recipe.more_contexts.items()):
        context.copy_to(directory / str(number))
        yield f"--build-context={name}={directory / str(number)}"
    for number, (name, content) in enumerate(recipe.secrets.items()):
        if not _fits_variable(content):
            (directory / f"secret-{number}").write_bytes(content)
            yield f"--secret=id={name},src={directory / f'secret-{number}'}"
    # BuildKit recognises the context of an earlier build by the name of its directory.
    main = directory / "context" / recipe.context.directory.name
    recipe.context.copy_to(main)
    yield str(main)
