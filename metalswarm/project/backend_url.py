"""The backend in which Pulumi keeps the states of a project."""

import json
import os
import pwd
import re
from pathlib import Path
from typing import Any

from metalswarm.project.pulumi_cli import ask_pulumi, read_pulumi_file

_PLAIN_CREDENTIALS = {"current", "accessTokens", "accounts"}


def backend_url(folder: Path) -> str:
    """Return the address of the user's backend, without credentials and options; empty without one.

    `pulumi whoami` is no test for a login: without one, it may create an account in Pulumi Cloud.
    """
    # Pulumi prefers the home directory of the account to HOME.
    try:
        usual = Path(pwd.getpwuid(os.getuid()).pw_dir, ".pulumi")
    except KeyError:
        usual = Path.home() / ".pulumi"
    home = os.environ.get("PULUMI_CREDENTIALS_PATH") or os.environ.get("PULUMI_HOME") or usual
    url = str(
        os.environ.get("PULUMI_BACKEND_URL")
        or (read_pulumi_file(folder / "Pulumi.yaml").get("backend") or {}).get("url")
        or _logged_in(folder, read_pulumi_file(Path(home, "credentials.json")))
        or ("https://api.pulumi.com" if os.environ.get("PULUMI_ACCESS_TOKEN") else "")
    )
    return re.sub(r"(?<=://)[^/]*@|\?.*", "", url)


def _logged_in(folder: Path, credentials: dict[str, Any]) -> str:
    """Return the backend of the user's last login. Only Pulumi can read credentials in another form, such as encrypted.

    :raises SettingsError: Pulumi cannot read them either, or their backend does not answer.
    """
    if credentials.keys() <= _PLAIN_CREDENTIALS:
        return str(credentials.get("current") or "")
    return str(json.loads(ask_pulumi(folder, "whoami", "--json"))["url"])
