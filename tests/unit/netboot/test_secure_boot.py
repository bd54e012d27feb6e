"""An image is refused if Secure Boot would reject its loader. The machine's script and openssl are the real ones."""

import json
import struct
import subprocess
from datetime import UTC, datetime
from pathlib import Path
from uuid import UUID

import pytest
from cryptography import x509
from cryptography.hazmat.primitives import hashes
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.hazmat.primitives.serialization import Encoding, pkcs7

from metalswarm.netboot.server.image import DiskImage
from metalswarm.netboot.server.machine import parse_machine
from metalswarm.netboot.server.prepare import system_files
from metalswarm.netboot.server.secure_boot import read_signers
from metalswarm.settings.codec import encode
from tests.unit.netboot.test_drivers import SCRIPT
from tests.unit.netboot.test_server import IMAGE

OLD, NEW, ROOT = "Vendor UEFI CA 2011", "Vendor UEFI CA 2023", "Vendor Root"


def certificate(subject: str, issuer: str = ROOT) -> x509.Certificate:
    key, time = ec.generate_private_key(ec.SECP256R1()), datetime(2026, 1, 1, tzinfo=UTC)
    issuer_name, subject_name = (x509.Name.from_rfc4514_string(f"CN={name},O=Vendor") for name in (issuer, subject))
    builder = x509.CertificateBuilder(issuer_name, subject_name, key.public_key(), 1, time, time)
    return builder.sign(key, hashes.SHA256())


def loader(*authorities: str) -> bytes:
    """Return the headers of a PE32+ file with one signature for each CA."""
    table = b""
    for name in authorities:
        signature = pkcs7.serialize_certificates([certificate("Publisher", name), certificate(name)], Encoding.DER)
        table += struct.pack("<IHH", 8 + len(signature), 0x200, 2) + signature + bytes(-len(signature) % 8)
    headers = bytearray(512)
    struct.pack_into("<I", headers, 0x3C, 128)
    struct.pack_into("<II", headers, 128 + 24 + 112 + 4 * 8, len(headers), len(table))
    return bytes(headers) + table


def signature_list(kind: str, content: bytes) -> bytes:
    return UUID(kind).bytes_le + struct.pack("<III", 44 + len(content), 0, 16 + len(content)) + bytes(16) + content


def install(folder: Path, signed_by: list[str], trusted: list[str], *, is_on: bool = True) -> None:
    variables, image = folder / "sys/firmware/efi/efivars", folder / IMAGE.folder
    for directory in (variables, image):
        directory.mkdir(parents=True)
    lists = [signature_list("c1c41626-504c-4092-aca9-41f936934328", bytes(32))]  # the hash of an option ROM
    for name in trusted:
        lists.append(
            signature_list("a5c059a1-94e4-4aa7-87b5-ab155c2bf072", certificate(name).public_bytes(Encoding.DER))
        )
    (variables / "SecureBoot-8be4df61-93ca-11d2-aa0d-00e098032b8c").write_bytes(b"\6\0\0\0" + bytes([is_on]))
    (variables / "db-d719b2cb-3d3a-4596-a3bc-dad00e67656f").write_bytes(b"\x27\0\0\0" + b"".join(lists))
    facts = DiskImage(2**30, 2**30, gpt=True, bios=True, uefi=True, signers=read_signers(loader(*signed_by)))
    (image / "image.json").write_text(json.dumps(encode(facts)))
    said = subprocess.run(["sh", SCRIPT, folder / "sys", "/dev/null"], capture_output=True, text=True, check=True)
    assert system_files(folder, IMAGE, parse_machine(said.stdout), print, print)[1] == facts


@pytest.mark.parametrize(("signed_by", "trusted"), [([OLD], [NEW, OLD]), ([OLD, NEW], [NEW]), ([OLD], [ROOT])])
def test_one_trusted_signature_is_enough(tmp_path, signed_by, trusted):
    install(tmp_path, signed_by, trusted)


@pytest.mark.parametrize(("signed_by", "said"), [([OLD], f"signed by .*{OLD}"), ([], "not signed")])
def test_a_loader_that_the_firmware_would_reject_is_refused(tmp_path, signed_by, said):
    with pytest.raises(SystemExit, match=f"{said}.*The firmware trusts {NEW}; nothing was changed"):
        install(tmp_path, signed_by, [NEW])


def test_without_secure_boot_any_loader_is_installed(tmp_path):
    install(tmp_path, [], [NEW], is_on=False)


def test_a_file_that_is_no_loader_has_no_signers():
    assert read_signers(b"") == read_signers(b"\xff" * 100) == ()
