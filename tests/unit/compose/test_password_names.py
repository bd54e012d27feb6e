"""The name of a variable tells whether its default is a published password."""

import pytest

from metalswarm.compose.source import Dotenv
from metalswarm.compose.syntax.document import read_document
from metalswarm.compose.translating.project_notes import default_passwords
from tests.unit.compose.projects import db


def is_refused(name: str) -> bool:
    document = read_document(db(f"environment: {{A: '${{{name}:-changeme}}'}}"))
    return bool(default_passwords([document], {}, Dotenv(".env", False, frozenset())))


@pytest.mark.parametrize(
    "name",
    [
        *("PASSWORD", "PGPASSWORD", "DBPASS", "DB_PW", "APIKEY", "SECRET_KEY_BASE", "FILE_STORE_PASSWORD"),
        *("DB_PW_PROD", "db_pw_prod", "PW_DB", "PWD_DB", "PASSWORD_DB", "DB_PASSWORD2", "API_KEY_STAGING"),
        *("TOKEN_GITHUB", "PASSWORD_RESET_SECRET", "DB_PASSWORD_MINIO"),
    ],
)
def test_a_credential_is_found_anywhere_in_a_name(name: str) -> None:
    assert is_refused(name)


@pytest.mark.parametrize(
    "name",
    [
        *("PASSWORD_MIN_LENGTH", "DB_PASSWORD_FILE", "DB_PASSWORD_FILE_PROD", "DB_PW_PROD_FILE", "SECRET_KEY_FILE"),
        *("TOKEN_TTL", "OAUTH_TOKEN_URL", "AWS_ACCESS_KEY_ID", "CACHE_KEY_PREFIX"),
        *("PWD", "BYPASS_CACHE", "PASSENGER_ENV", "APP_KEYCLOAK_REALM", "TOKENIZER", "SECRETS_DIR"),
    ],
)
def test_a_value_that_is_no_secret_keeps_its_default(name: str) -> None:
    assert not is_refused(name)
