"""What users see of Docker's messages."""

import pytest

from metalswarm.compose.normal_form import config_command, read_config
from metalswarm.compose.source import Source
from metalswarm.errors import SettingsError

FILE = "services:\n  web:\n    image: nginx\n    deploy: {replicas: $COUNT}\n"
MESSAGES = {
    'error while interpolating services.web.deploy.replicas: strconv.Atoi: parsing "ge\\"heim": invalid syntax': (
        'shop.yml: line 4: error while interpolating services.web.deploy.replicas: strconv.Atoi: parsing "***": '
        "invalid syntax"
    ),
    'time="2026-12-01T10:00:00Z" level=warning msg="a warning"\nservices.web.deploy must be a mapping': (
        "shop.yml: line 4: services.web.deploy must be a mapping"
    ),
    "invalid boolean: web": "shop.yml: invalid boolean: ***",
    'parsing "7": 7 is too small': 'shop.yml: parsing "***": 7 is too small',
    "invalid env file (FOLDER/prod.env): variable 'PASSWORD geheim' contains whitespaces": (
        "shop.yml: invalid env file (prod.env): the name of a variable contains whitespaces"
    ),
}


@pytest.mark.parametrize(("message", "told"), MESSAGES.items(), ids=[told[:40] for told in MESSAGES.values()])
def test_a_message_of_docker_has_file_and_line_and_no_value(message, told):
    source = Source("shop", {"shop.yml": FILE}, environment={"COUNT": 'ge"heim', "NAME": "web", "LEVEL": "7"})
    folder = "/tmp/x"
    errors = message.replace("FOLDER", f"{folder}/{config_command(source).folder}")
    with pytest.raises(SettingsError) as refused:
        read_config(source, 1, "", errors, folder=folder)
    assert refused.value.problems == (told,)


def test_a_secret_without_a_file_is_refused():
    output = "services: {}\nsecrets:\n  key:\n    file: /tmp/x/project\n"
    source = Source("shop", {"shop.yml": "secrets: {key: {}}"})
    with pytest.raises(SettingsError, match=r"shop\.yml: secrets\.key: has no content; allowed: file, external"):
        read_config(source, 0, output, "", folder="/tmp/x")
