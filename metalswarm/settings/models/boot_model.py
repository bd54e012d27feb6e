"""Models of the boot service, and of the systems that it installs."""

import re
from collections.abc import Mapping
from typing import Annotated, Self
from urllib.parse import urlsplit

from pydantic import Field, model_validator

from metalswarm.settings.models.inventory_model import Model
from metalswarm.settings.sections.installation import LOOPBACK, BootMethod, Dhcp, Installer, System
from metalswarm.settings.values.fields import Address, Cidr, Interface, Name, Url, is_private
from metalswarm.settings.values.rules import Rules, problem


def _digest(value: str) -> str:
    if not re.fullmatch(r"[0-9a-fA-F]{64}|[0-9a-fA-F]{128}", value):
        raise problem("is not a digest", "64 hexadecimal digits for SHA-256, 128 for SHA-512")
    return value.lower()


Digest = Annotated[str, Rules(_digest, schema={"type": "string", "pattern": "^[0-9a-fA-F]+$"})]


class BootModel(Model):
    """A boot service, which installs systems over one network.

    :ivar host: the boot host: a jump host or inventory host with Debian 12, Ubuntu 24.04 or later. `here` uses this
        workstation, as root, while an update runs.
    :ivar method: how servers start their installation: `pxe` by a network boot, `ssh` from their running system,
        `media` from their BMC's virtual CD.
    :ivar interface: its network interface to the servers. Optional only for `ssh`.
    :ivar dhcp: for `pxe`: `proxy` works beside your DHCP server, and `full` replaces it. With `none`, yours names the
        boot loader.
    :ivar subnet: the servers' network. With it, installed systems get their inventory address without DHCP. Required
        for `dhcp: full`, for `media`, and in a list.
    :ivar gateway: default gateway of the servers, with `subnet`.
    :ivar dns: DNS servers, with `subnet`.
    :ivar media_url: where BMCs reach the boot host, if not at the address of `interface`.
    """

    host: Name
    method: BootMethod = BootMethod.PXE
    interface: Interface = LOOPBACK
    dhcp: Dhcp = Dhcp.PROXY
    subnet: Cidr | None = None
    gateway: Address | None = None
    dns: list[Address] = Field(default_factory=list)
    media_url: Url | None = None


def _is_safe(url: str) -> bool:
    """Return True if nobody on the way can change what the URL gives. A private address is in a lab."""
    return url.startswith("https://") or is_private(urlsplit(url).hostname or "")


class SystemModel(Model):
    """A disk image with cloud-init and its digest, or an installer with an answer file.

    :ivar image: URL of a disk image with cloud-init: qcow2 or raw, optionally `.xz`, `.gz` or `.zst`.
    :ivar digest: SHA-256 or SHA-512 of the image.
    :ivar digests: instead of `digest`: https URL of the publisher's checksum list, which is read once.
    :ivar installer: instead of `image`: the distribution's installer.
    :ivar tree: URL of the directory with the installer's kernel.
    :ivar iso: URL of the installation medium, for `autoinstall`.
    :ivar answers: template of the answer file, which replaces `user_data`.
    """

    image: Url | None = None
    digest: Digest | None = None
    digests: Url | None = None
    installer: Installer | None = None
    tree: Url | None = None
    iso: Url | None = None
    answers: str | None = None

    @model_validator(mode="after")
    def _is_one_of_both(self) -> Self:
        if (self.image is None) == (self.installer is None):
            raise problem("is neither an image nor an installer", "image, or installer")
        if self.installer:
            if not (self.tree and self.answers) or bool(self.iso) != (self.installer is Installer.AUTOINSTALL):
                raise problem("has not all parts of its installer", "tree and answers; iso too for autoinstall only")
            if self.digest or self.digests:
                raise problem("has a digest without an image", "image")
            if not all(_is_safe(url) for url in (self.tree, self.iso) if url):
                raise problem("reads its installer without encryption", "https, or a private address")
        elif self.answers or self.tree or self.iso:
            raise problem("has parts of an installer beside its image", "image with its digest alone")
        elif (self.digest is None) == (self.digests is None):
            raise problem("needs one digest for its image", "digest, or digests with the URL of a list")
        elif self.digests and not _is_safe(self.digests):
            raise problem("reads its digest without encryption", "digests with https, or digest")
        return self

    def resolve(self) -> System:
        kind = f"sha{256 if len(self.digest) == 64 else 512}:{self.digest}" if self.digest else ""
        return System(
            self.image or self.tree or "",
            kind or self.digests or "",
            self.installer,
            self.iso or "",
            self.answers or "",
        )


def _published(folder: str, file: str, digests: str) -> SystemModel:
    return SystemModel(image=f"https://{folder}/{file}", digests=f"https://{folder}/{digests}")


SYSTEMS: Mapping[str, SystemModel] = {
    "debian-12": _published(
        "cloud.debian.org/images/cloud/bookworm/latest", "debian-12-generic-amd64.qcow2", "SHA512SUMS"
    ),
    "debian-13": _published(
        "cloud.debian.org/images/cloud/trixie/latest", "debian-13-generic-amd64.qcow2", "SHA512SUMS"
    ),
    "ubuntu-22.04": _published(
        "cloud-images.ubuntu.com/releases/jammy/release", "ubuntu-22.04-server-cloudimg-amd64.img", "SHA256SUMS"
    ),
    "ubuntu-24.04": _published(
        "cloud-images.ubuntu.com/releases/noble/release", "ubuntu-24.04-server-cloudimg-amd64.img", "SHA256SUMS"
    ),
    "ubuntu-26.04": _published(
        "cloud-images.ubuntu.com/releases/resolute/release", "ubuntu-26.04-server-cloudimg-amd64.img", "SHA256SUMS"
    ),
    "almalinux-9": _published(
        "repo.almalinux.org/almalinux/9/cloud/x86_64/images",
        "AlmaLinux-9-GenericCloud-latest.x86_64.qcow2",
        "CHECKSUM",
    ),
    "almalinux-10": _published(
        "repo.almalinux.org/almalinux/10/cloud/x86_64/images",
        "AlmaLinux-10-GenericCloud-latest.x86_64.qcow2",
        "CHECKSUM",
    ),
    "rocky-9": _published(
        "dl.rockylinux.org/pub/rocky/9/images/x86_64",
        "Rocky-9-GenericCloud-Base.latest.x86_64.qcow2",
        "Rocky-9-GenericCloud-Base.latest.x86_64.qcow2.CHECKSUM",
    ),
    "rocky-10": _published(
        "dl.rockylinux.org/pub/rocky/10/images/x86_64",
        "Rocky-10-GenericCloud-Base.latest.x86_64.qcow2",
        "Rocky-10-GenericCloud-Base.latest.x86_64.qcow2.CHECKSUM",
    ),
    "centos-9": _published(
        "cloud.centos.org/centos/9-stream/x86_64/images",
        "CentOS-Stream-GenericCloud-x86_64-9-latest.x86_64.qcow2",
        "CentOS-Stream-GenericCloud-x86_64-9-latest.x86_64.qcow2.SHA256SUM",
    ),
    "centos-10": _published(
        "cloud.centos.org/centos/10-stream/x86_64/images",
        "CentOS-Stream-GenericCloud-x86_64-10-latest.x86_64.qcow2",
        "CentOS-Stream-GenericCloud-x86_64-10-latest.x86_64.qcow2.SHA256SUM",
    ),
}
"""Systems that every stack has."""
