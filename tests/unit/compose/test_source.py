"""What is refused before Docker reads a Compose file."""

import pytest

from metalswarm.compose.source import StackFiles
from metalswarm.settings.problems import Problems
from metalswarm.settings.sections.docker import DockerStackSpec

FILE = "stack.yml"


def allowed(variable: str) -> str:
    default, own = f"${{{variable}:-value}}", f"$${variable}"
    return f"allowed: `environment` of the stack, a default like {default}, or {own} for a variable of the container"


WRONG = {
    "a missing variable, once": (
        "services:\n  web:\n    image: nginx:$TAG\n    user: ${TAG}\n",
        [f"stack.yml: line 3: variable TAG has no value; {allowed('TAG')}"],
    ),
    "a variable in a block of text": (
        "services:\n  web:\n    image: nginx\n    command: |\n      echo\n      echo ${NAME}\n",
        [f"stack.yml: line 6: variable NAME has no value; {allowed('NAME')}"],
    ),
    "a required variable that is empty": (
        "services: {web: {image: 'nginx:${EMPTY:?tag of nginx}'}}",
        [f"stack.yml: line 1: variable EMPTY has no value (tag of nginx); {allowed('EMPTY')}"],
    ),
    "a password with a dollar sign": (
        "services: {web: {image: nginx, environment: {PASSWORD: 'geheim$!'}}}",
        ["stack.yml: line 1: has a $ that begins no variable; allowed: $$ for the character $"],
    ),
    "text after a variable without braces, which Docker drops": (
        "services: {web: {image: 'nginx:$KNOWN-alpine'}}",
        [
            "stack.yml: line 1: has $KNOWN-..., and Docker takes the text after it for a default or a message; "
            "allowed: ${KNOWN}-..., or `compose: true` in the stack"
        ],
    ),
    "a limit for one host": (
        "services:\n  web:\n    image: nginx\n    mem_limit: 1g\n",
        [
            f"{FILE}: line 4: service web has mem_limit, which only `docker compose` takes; allowed: deploy.resources, "
            "or `compose: true` in the stack"
        ],
    ),
    "a missing file": (
        "services: {web: {image: nginx}}\nsecrets: {key: {file: keys/key.txt}}\n",
        [
            "stack.yml: line 2: keys/key.txt cannot be read (No such file or directory); "
            "allowed: a path relative to stack.yml"
        ],
    ),
}


def refusals(folder, content, **settings):
    (folder / "stack.yml").write_text(content)
    problems = Problems()
    spec = DockerStackSpec(("stack.yml",), **settings)
    assert StackFiles(spec, folder, {"db": "geheim"}, ("stacks", "shop")).source("shop", problems) is None
    return problems.lines


@pytest.mark.parametrize(("content", "told"), WRONG.values(), ids=WRONG)
def test_a_file(tmp_path, content, told):
    assert refusals(tmp_path, content, environment={"KNOWN": "1.27", "EMPTY": ""}) == told


def test_a_secret_that_no_service_would_get(tmp_path):
    content = "services: {web: {image: nginx, secrets: [db-password]}}\nsecrets: {db-password: {file: stack.yml}}"
    allowed = "allowed: the name of a variable, or of a secret with `external: true`"
    assert refusals(tmp_path, content, secrets={"db-password": "db"}) == [
        f"stacks.shop.secrets.db-password: has a `file` in the Compose file; {allowed}"
    ]
    assert refusals(tmp_path, content, secrets={"db": "db"}) == [
        f"stacks.shop.secrets.db: is in none of the files; {allowed}"
    ]
    assert refusals(tmp_path, content, secrets={"db-password": "other"}) == [
        "stacks.shop.secrets.db-password: has no value; allowed: the secret metalswarm:secret-other"
    ]


def test_a_missing_compose_file_has_the_path_in_the_settings(tmp_path):
    problems = Problems()
    StackFiles(DockerStackSpec(("gone.yml",)), tmp_path, {}, ("stacks", "shop")).source("shop", problems)
    assert problems.lines == [
        "stacks.shop.files[0] = gone.yml: cannot be read (No such file or directory); "
        "allowed: a path relative to the project's directory"
    ]
