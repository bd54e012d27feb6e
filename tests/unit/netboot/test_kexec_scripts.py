"""The scripts of an installation over SSH. Shell functions stand in for all programs that would change this machine."""

import subprocess
from dataclasses import replace

import pytest

from metalswarm.errors import PlanRefused
from metalswarm.netboot.kexec.load import _kernel_refusal, _refuse_full_memory
from metalswarm.netboot.server.answers import _entries
from metalswarm.netboot.task import InstallTask
from metalswarm.script_files import read_script


def script(name: str) -> str:
    return read_script("metalswarm.netboot", name)


def run(text: str, *arguments: str, **options: object) -> subprocess.CompletedProcess[str]:
    return subprocess.run(
        ["/bin/sh", "-c", text, "sh", *arguments], capture_output=True, text=True, timeout=60, **options
    )


OLD_SYSTEM = """set -eu
mount() { :; }; tar() { :; }; mkdir() { :; }; cat() { echo 'none [integrity]'; }
chroot() { shift 4; [ "$1" != /bin ] || return 0; echo "$1 $2 ${3:-}"; case "$*" in $refused) return 1 ;; esac; }
"""


@pytest.mark.parametrize(
    ("refused", "status", "calls"),
    [
        ("nothing", 0, ["-s -l", "-s -u"]),
        ("kexec -s*", 0, ["-s -l", "-c -l", "-c -u"]),
        ("kexec*", 4, ["-s -l", "-c -l", "-c -u"]),
        ("sh /checks", 3, []),
    ],
)
def test_a_trial_uses_both_system_calls_and_leaves_no_kernel_loaded(refused, status, calls):
    done = run(OLD_SYSTEM + script("kexec/load.sh"), "try", "quiet", env={"PATH": "/nowhere", "refused": refused})
    assert done.returncode == status, done.stderr
    assert [line[6:] for line in done.stdout.splitlines() if line.startswith("kexec ")] == calls


def test_a_refusal_by_secure_boot_advises_another_boot_host_or_the_rescue_system():
    done = run(OLD_SYSTEM + script("kexec/load.sh"), "try", "quiet", env={"PATH": "/nowhere", "refused": "kexec*"})
    step = _kernel_refusal("n1", done.stdout).next_step
    assert "Secure Boot" in step
    assert "start the rescue system of n1" in step
    assert "Secure Boot" not in _kernel_refusal("n1", "lockdown: [none] integrity").next_step


def test_nothing_is_uploaded_into_a_full_memory():
    with pytest.raises(PlanRefused, match="needs 200 MiB of free memory, and it has 100 MiB"):
        _refuse_full_memory("n1", 100 * 2**20, 200 * 2**20)


# Each `sleep` is a tick of a clock that all subshells share. The server restarts when `serve_tasks` returns.
RAM_SYSTEM = """
console=/dev/null END=3 secret='' FIRST_WAIT=20 LAST_WAIT=10
echo 0 >clock
sleep() { read -r now <clock; echo $((now + 1)) >clock; [ "$now" != 100 ] || { echo 'still up'; eval "$later"; }; }
send_report() { [ -e tunnel ] && echo "$1 $secret" && { [ "$1" != installed ] || touch leave; }; }
new_nonce() { :; }; has_tunnel() { :; }; release_disks() { :; }
run_task() { if [ "$secret" = first ]; then eval "$task"; else report installed key $END; fi; }
task=$1 later=$2
[ ! "$task" ] || echo first >secret
serve_tasks
echo restart
"""
AGAIN = "touch tunnel; echo second >secret"


@pytest.mark.parametrize(
    ("task", "later", "seen"),
    [
        ("", "exit", ""),
        ("touch tunnel; fail refused", "exit", "failed first"),
        (f"{AGAIN}; before_writing; echo erased", "exit", "installed second"),
        ("fail 'no tunnel'", "exit", ""),
        ("before_writing; report writing a; report installed key $END", "touch tunnel", "still up, installed first"),
        ("touch tunnel written; fail broken", AGAIN, "failed first, still up, installed second"),
        ("touch tunnel from_rescue; fail refused", AGAIN, "failed first, still up, installed second"),
        ("touch tunnel written; exit 2", AGAIN, "failed first, still up, installed second"),
    ],
)
def test_the_ram_system_returns_to_the_old_system_only_before_its_first_write(tmp_path, task, later, seen):
    functions = script("ram/over_ssh.sh").replace("/task/", "").replace("/run/written", "written")
    done = run(functions + RAM_SYSTEM, task, later, cwd=tmp_path)
    assert ", ".join(done.stdout.splitlines()) == f"{seen}, restart".lstrip(", "), done.stderr


def test_the_ram_system_reaches_a_gateway_outside_its_network_on_a_vlan():
    settings = "mac=m vlan=7 address=203.0.113.10/32 gateway=198.51.100.1"
    programs = 'find_card() { echo eno1; }; modprobe() { :; }; ip() { echo "$*"; }'
    done = run(f"{script('ram/link.sh')}\n{settings}\n{programs}\nstart_link", env={"PATH": "/nowhere"})
    assert "link add link eno1 name lan type vlan id 7\n" in done.stdout
    assert done.stdout.endswith("route add 198.51.100.1 dev lan\n-4 route add default via 198.51.100.1 dev lan\n")


FIRMWARE = r"""
order=$1
efi_partition() { echo 1; }
efibootmgr() {
    case ${2:-} in
    --create) order=0009,$order ;;
    --bootorder) order=$3 ;;
    *) printf 'BootOrder: %s\nBoot0001* debian\tHD(1)\nBoot0002* I210\tPci(0)/MAC(52,0)\nBoot0003* PXE 2\n' "$order" ;;
    esac
}
replace_entries /dev/none && echo "$order"
"""


@pytest.mark.parametrize(
    ("ram_key", "before", "after"),
    [
        ("key", "0003,0002,0001", "0003,0002,0009,0001"),
        ("key", "0001,0002", "0009,0001,0002"),
        ("", "0002,0001", "0009,0002,0001"),
    ],
)
def test_the_network_boot_of_a_rescue_system_stays_first(ram_key, before, after):
    assert run(_entries(replace(InstallTask("1", "n1"), ram_key=ram_key)) + FIRMWARE, before).stdout == f"{after}\n"
