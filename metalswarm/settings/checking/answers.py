"""Checks of answer files and cloud-config, as far as a preview can know what an installer accepts."""

import re
from collections.abc import Iterator, Mapping
from difflib import get_close_matches
from typing import Any
from urllib.parse import urlsplit

import yaml

from metalswarm.settings.sections.installation import Installer

ANSWERS = {
    "name": "the host's name",
    "address": "its address in the inventory",
    "netmask": "of `boot.subnet`; empty without one",
    "gateway": "of `boot`; empty for none",
    "dns": "name servers of `boot`, with commas between them",
    "mac": "the MAC of the card that booted",
    "disk": "the chosen disk, like /dev/nvme0n1",
    "user": "the SSH user of the inventory",
    "ssh_key": "the public SSH key of that user",
    "report": "a command that reports the end of the installation",
}
"""Names that an answer file can use, in double braces."""

_OURS = ("ssh_keys", "ssh_deletekeys", "ssh_genkeytypes", "hostname", "fqdn", "preserve_hostname", "disable_root")
"""Keys of cloud-config that Metalswarm sets."""

_KEYS = {
    "cloud-config": """
        allow_public_ssh_keys ansible apk_repos apt apt_pipelining apt_reboot_if_required apt_update
        apt_upgrade bootcmd byobu_by_default ca-certs ca_certs chef chpasswd create_hostname_file
        device_aliases disable_ec2_metadata disable_root_opts disk_setup drivers fan final_message fs_setup
        groups growpart grub-dpkg grub_dpkg keyboard landscape locale locale_configfile lxd manage_etc_hosts
        manage_resolv_conf mcollective merge_how mount_default_fields mounts network no_ssh_fingerprints ntp
        output package_reboot_if_required package_update package_upgrade packages password phone_home
        power_state prefer_fqdn_over_hostname puppet random_seed reporting resize_rootfs resolv_conf
        rh_subscription rsyslog runcmd salt_minion snap spacewalk ssh ssh_authorized_keys
        ssh_fp_console_blacklist ssh_import_id ssh_key_console_blacklist ssh_publish_hostkeys ssh_pwauth
        ssh_quiet_keygen sudo swap system_info timezone ubuntu_advantage ubuntu_pro updates user users
        vendor_data version wireguard write_files yum_repo_dir yum_repos zypper
    """,
    "users": """
        create_groups doas expiredate gecos groups hashed_passwd homedir inactive lock_passwd name
        no_create_home no_log_init no_user_group passwd plain_text_passwd primary_group selinux_user shell
        snapuser ssh_authorized_keys ssh_import_id ssh_redirect_user sudo system uid
    """,
    "write_files": "append content defer encoding owner path permissions source",
    "autoinstall": """
        active-directory apt codecs debconf-selections drivers early-commands error-commands identity
        interactive-sections kernel kernel-crash-dumps keyboard late-commands locale network oem packages
        proxy refresh-installer reporting shutdown snaps source ssh storage timezone ubuntu-advantage
        ubuntu-pro updates user-data version zdevs
    """,
}
"""Keys of cloud-init 25.1, also inside its lists, and of autoinstall. Both ignore others without a word."""

_PRESEED = re.compile(r"\S+\s+\S+\s+(string|boolean|select|multiselect|note|text|password|title|seen)\b.*")


def check_cloud_config(content: Mapping[str, Any]) -> Iterator[tuple[str, str, str]]:
    """List problems as key, problem and allowed values."""
    for key in _OURS:
        if key in content:
            yield key, "is set by Metalswarm", "other keys of cloud-config"
    if not isinstance(content.get("users") or [], list):
        yield "users", "has the wrong type", "a list, to which Metalswarm adds its user"
    yield from _check_any_cloud_config(content)


def _check_any_cloud_config(content: Mapping[str, Any]) -> Iterator[tuple[str, str, str]]:
    yield from _misspelt(content, "cloud-config")
    for key in ("packages", "runcmd", "write_files"):
        if not isinstance(content.get(key) or [], list):
            yield key, "has the wrong type", "a list"
    for key in ("users", "write_files"):
        entries = content.get(key)
        for at, entry in enumerate(entries if isinstance(entries, list) else ()):
            if isinstance(entry, dict):
                yield from ((f"{key}[{at}].{name}", what, near) for name, what, near in _misspelt(entry, key))


def _misspelt(content: Mapping[str, Any], kind: str) -> Iterator[tuple[str, str, str]]:
    """List keys that are almost a key of this kind. Others may belong to a newer version."""
    known = (*_KEYS[kind].split(), *_OURS)
    # In users, cloud-init takes both characters.
    for key in (str(key).replace("-", "_") if kind == "users" else str(key) for key in content):
        near = get_close_matches(key, known, n=1, cutoff=0.75)
        if near and key not in known:
            yield key, f"is no key of {kind}, which would be ignored", f"did you mean {near[0]}?"


def fill_answers(text: str, values: Mapping[str, str]) -> str:
    """Fill in a template.

    :raises jinja2.TemplateError: it is no template, or uses a name that :data:`ANSWERS` has not.
    """
    # Imported here, because few stacks have answer files, and each process would wait for it.
    import jinja2

    return (
        jinja2.Environment(undefined=jinja2.StrictUndefined, keep_trailing_newline=True)
        .from_string(text)
        .render(values)
    )


def check_answers(installer: Installer, text: str, *, release: str) -> Iterator[tuple[int, str]]:
    """List problems of an answer file as line and text; 0 for the whole file.

    :param release: URL that may tell the release, which decides on the commands of Kickstart.
    """
    import jinja2

    late = {"{disk}": "/dev/sda", "{mac}": "00:00:5e:00:53:01"}
    values = dict.fromkeys(ANSWERS, "x") | {"disk": "{disk}", "mac": "{mac}"}
    try:
        filled, direct = fill_answers(text, values), fill_answers(text, values | {k[1:-1]: v for k, v in late.items()})
    except (jinja2.TemplateError, ArithmeticError, LookupError, TypeError, ValueError) as error:
        yield getattr(error, "lineno", 0) or 0, f"{error}; allowed in double braces: {', '.join(ANSWERS)}"
        return
    for name, value in late.items():
        filled = filled.replace(name, value)
    if filled != direct:
        yield 0, "changes or compares `disk` or `mac`, which are known only when the server boots"
        return
    if not re.search(r"{{\s*report\s*}}", text):
        yield 0, "never reports its end; allowed: {{ report }} as the last command in the new system"
    check = {Installer.KICKSTART: _kickstart, Installer.AUTOINSTALL: _autoinstall, Installer.PRESEED: _preseed}
    yield from check[installer](filled, release)


def _kickstart(text: str, release: str) -> Iterator[tuple[int, str]]:
    # Imported here, because it takes a second.
    from pykickstart.errors import KickstartError
    from pykickstart.parser import KickstartParser
    from pykickstart.version import DEVEL, makeVersion

    found = re.search(r"/(8|9|10)(?:[.-][^/]*)?/", urlsplit(release).path)
    # Included files exist only in the installer.
    parser = KickstartParser(makeVersion(f"RHEL{found[1]}" if found else DEVEL), followIncludes=False)
    try:
        parser.readKickstartFromString(text)
    except KickstartError as error:
        line = getattr(error, "lineno", None) or 0
        yield int(line), " ".join(str(getattr(error, "message", None) or error).split())


def _autoinstall(text: str, _: str) -> Iterator[tuple[int, str]]:
    try:
        content = yaml.safe_load(text)
    except yaml.YAMLError as error:
        mark = getattr(error, "problem_mark", None)
        yield (mark.line + 1 if mark else 0), f"is not YAML: {getattr(error, 'problem', error)}"
        return
    inner = content.get("autoinstall") if isinstance(content, dict) else None
    if not isinstance(inner, dict) or inner.get("version") != 1:
        yield 0, "has no autoinstall; allowed: `autoinstall:` with `version: 1`"
        return
    user_data = inner.get("user-data")
    for key, what, allowed in (
        *_misspelt(inner, "autoinstall"),
        *(_check_any_cloud_config(user_data) if isinstance(user_data, dict) else ()),
    ):
        yield 0, f"{key} {what}; {allowed}"


def _preseed(text: str, _: str) -> Iterator[tuple[int, str]]:
    joined = False
    for number, line in enumerate(text.splitlines(), 1):
        if not joined and line.strip() and not line.lstrip().startswith("#") and not _PRESEED.fullmatch(line.strip()):
            yield number, "is no answer; allowed: owner, question, type and value"
        joined = line.endswith("\\")
