"""`metalswarm validate` over several files: what each one is, and which servers two stacks claim."""

from pathlib import Path

import pytest
import yaml
from typer.testing import CliRunner

from metalswarm.cli.validate import app
from metalswarm.settings.validate import FileKind, kind_of

ROOT = Path(__file__).parents[3]


def stack(folder: Path, name: str, inventory: str, hosts: list[str], **more: object) -> str:
    fleet = {"inventory": [inventory], "pools": {f"{name}-pool": {"purpose": "ready", "hosts": hosts}}, **more}
    path = folder / f"Pulumi.{name}.yaml"
    path.write_text(yaml.safe_dump({"config": {"metalswarm:fleet": fleet}}))
    return str(path)


@pytest.fixture
def folder(tmp_path: Path) -> Path:
    (tmp_path / "Pulumi.yaml").write_text("name: probe\n")
    hosts = {f"n{i}": {"address": f"10.0.0.{i}", "bmc": "none"} for i in range(1, 4)}
    (tmp_path / "one.yaml").write_text(yaml.safe_dump({"hosts": {**hosts, "n3": {**hosts["n3"], "serial": "S3"}}}))
    # The same servers by other names: n2 by its address, n3, moved to another address, by its serial.
    others = {
        "db2": {"address": "10.0.0.2", "bmc": "none"},
        "db3": {"address": "10.0.9.3", "bmc": "none", "serial": "s3"},
    }
    (tmp_path / "two.yaml").write_text(yaml.safe_dump({"hosts": others}))
    return tmp_path


def run(*files: str) -> tuple[int, str]:
    done = CliRunner().invoke(app, list(files))
    return done.exit_code, done.output


def test_a_server_that_two_stacks_claim_is_found_under_any_name(folder: Path) -> None:
    dev = stack(folder, "dev", "one.yaml", ["n1", "n2", "n3"])
    prod = stack(folder, "prod", "two.yaml", ["db2", "db3"])
    code, said = run(dev, prod, str(folder / "one.yaml"))
    assert code == 1
    assert f"{prod}: pools.prod-pool: db2 is also claimed by {dev} as n2 (pools.dev-pool; the same address)" in said
    assert f"{prod}: pools.prod-pool: db3 is also claimed by {dev} as n3 (pools.dev-pool; the same serial)" in said
    assert said.count("is also claimed by") == said.count("  next: remove ") == 2


def test_stacks_that_share_an_inventory_and_no_host_are_right(folder: Path) -> None:
    dev, prod = stack(folder, "dev", "one.yaml", ["n1"]), stack(folder, "prod", "one.yaml", ["n2", "n3"])
    assert run(dev, prod)[0] == 0
    assert run(dev, dev)[0] == 0, "a file given twice is one stack"
    both = stack(folder, "third", "one.yaml", ["n1", "n2"])
    code, said = run(dev, prod, both)
    assert code == 1
    assert said.count("is also claimed by") == said.count("  next: remove ") == 2


def test_an_included_file_is_taken_for_what_it_is(folder: Path) -> None:
    code, said = run(str(ROOT / "examples" / "defaults.yaml"))
    assert code == 0, said
    assert "valid file to include" in said
    (folder / "habits.yaml").write_text("limits: {max_unavailble: 2}\npools: {web: {hosts: [n1], generation: -1}}\n")
    code, said = run(str(folder / "habits.yaml"))
    assert code == 1
    assert "limits.max_unavailble: unknown key (did you mean max_unavailable?)" in said
    assert "pools.web.generation" in said
    assert "address" not in said


@pytest.mark.parametrize(
    ("data", "kind"),
    [
        ({"config": {}}, FileKind.STACK),
        ({"docker": {}}, FileKind.INCLUDE),
        ({"hosts": {"n1": {"generation": 2}}}, FileKind.INCLUDE),
        ({"hosts": {"n1": {"adress": "10.0.0.1", "bmc": "none"}}}, FileKind.INVENTORY),
        ({"defaults": {}, "hosts": {"n1": {"hold": "RMA"}}}, FileKind.INVENTORY),
        ({}, FileKind.INVENTORY),
    ],
)
def test_what_a_file_is_goes_by_its_keys(data: dict, kind: FileKind) -> None:
    assert kind_of(data) is kind


@pytest.mark.parametrize("text", ["", "# nothing yet\n", "{}\n", "---\n"])
def test_a_file_that_holds_nothing_is_no_inventory_and_says_what_could_stand_in_it(folder: Path, text: str) -> None:
    (folder / "nothing.yaml").write_text(text)
    code, said = run(str(folder / "nothing.yaml"))
    assert code == 1
    assert "nothing.yaml: is empty; allowed: an inventory, with hosts; a file to include" in said
    (folder / "Pulumi.new.yaml").write_text(text)
    code, said = run(str(folder / "Pulumi.new.yaml"))
    assert code == 1
    assert "Pulumi.new.yaml: config.metalswarm:fleet: is missing; allowed: the fleet document" in said


def test_a_stack_file_goes_by_its_name_too(folder: Path) -> None:
    (folder / "Pulumi.new.yaml").write_text("encryptionsalt: v1:abc\n")
    code, said = run(str(folder / "Pulumi.new.yaml"))
    assert code == 1
    assert "config.metalswarm:fleet: is missing" in said
    assert "unknown key" not in said


@pytest.mark.parametrize(
    ("inventory", "cause"),
    [
        (["gone.yaml"], "gone.yaml: cannot be read"),
        (["one.yaml", "gone.yaml"], "gone.yaml: cannot be read"),
        (["torn.yaml"], "torn.yaml: line 2: is not YAML"),
        (["nothing.yaml"], 'inventory = ["nothing.yaml"]: contains no hosts'),
        ([], "inventory: is missing"),
    ],
)
def test_one_inventory_file_that_cannot_be_used_is_one_problem(folder: Path, inventory: list[str], cause: str) -> None:
    (folder / "torn.yaml").write_text("hosts:\n  n1: {address: 10.0.0.1]\n")
    (folder / "nothing.yaml").write_text("")
    one = yaml.safe_load((folder / "one.yaml").read_text())
    one["hosts"]["n1"]["ssh"] = {"jump": "bastion-of-the-other-file"}
    (folder / "one.yaml").write_text(yaml.safe_dump(one))
    pools = {
        "web": {"cluster": "blue", "hosts": ["n1", "n2"]},
        "spare": {"purpose": "free", "hosts": ["n3", "n4", "n5"]},
    }
    fleet = {
        "inventory": inventory,
        "pools": pools,
        "clusters": {"blue": {"managers": ["n1"]}},
        "hosts": {"n4": {"hold": "x"}},
    }
    (folder / "Pulumi.dev.yaml").write_text(yaml.safe_dump({"config": {"metalswarm:fleet": fleet}}))
    code, said = run(str(folder / "Pulumi.dev.yaml"))
    assert code == 1
    line, advice = [line for line in said.splitlines() if line.startswith("  ")]
    assert cause in line
    assert advice == "  next: correct these settings, then run again"


def test_the_settings_may_have_pulumis_short_key(folder: Path) -> None:
    path = Path(stack(folder, "dev", "one.yaml", ["n1"]))
    path.write_text(path.read_text().replace("metalswarm:fleet", "fleet"))
    assert run(str(path))[0] == 0


def test_an_edit_outside_the_settings_is_moved_into_them(folder: Path) -> None:
    path = Path(stack(folder, "dev", "one.yaml", ["n1"]))
    path.write_text(path.read_text() + "hosts.n1.hold: BMC\n")
    assert "next: move `hosts.n1.hold` below `metalswarm:fleet` in Pulumi.dev.yaml" in run(str(path))[1]


def test_one_missing_include_is_one_problem(folder: Path) -> None:
    pools = {"web": {"cluster": "blue", "hosts": ["n1"]}}
    code, said = run(stack(folder, "dev", "one.yaml", [], include=["gone.yaml"], pools=pools))
    assert code == 1
    line, advice = [line for line in said.splitlines() if line.startswith("  ")]
    assert "gone.yaml: cannot be read" in line
    assert advice == "  next: correct these settings, then run again"


CONSUL = {"version": "1.15.4", "url": "https://mirror.example.net/consul", "sha256": "0" * 64}


def cluster(folder: Path, hosts: dict[str, str], jump: str = "", **more: object) -> tuple[int, str]:
    """Validate a stack with one cluster of these hosts."""
    inventory: dict[str, object] = {"hosts": {name: {"address": at, "bmc": "none"} for name, at in hosts.items()}}
    if jump:
        key = "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIBYWDaj73lhUnC/S10CIBX0xbcPUJ04nxiSPfw2JH+xg"
        inventory["jumps"] = {"bastion": {"address": jump, "user": "ops", "host_key": key}}
        inventory["defaults"] = {"ssh": {"jump": "bastion"}}
    (folder / "net.yaml").write_text(yaml.safe_dump(inventory))
    blue = {"managers": list(hosts), "override": ["voters"], **more.pop("blue", {})}  # type: ignore[dict-item]
    pools = {"core": {"cluster": "blue", "hosts": list(hosts)}}
    fleet = {"inventory": ["net.yaml"], "consul": CONSUL, "clusters": {"blue": blue}, "pools": pools, **more}
    path = folder / "Pulumi.net.yaml"
    path.write_text(yaml.safe_dump({"config": {"metalswarm:fleet": fleet}}))
    return run(str(path))


def pools(*bases: str) -> dict[str, object]:
    return {"daemon": {"default-address-pools": [{"base": base, "size": 24} for base in bases]}}


def test_hosts_in_the_first_networks_of_the_swarm_are_found(folder: Path) -> None:
    code, said = cluster(folder, {"a1": "10.0.0.11"})
    assert code == 0, "the swarm may run already"
    assert "before Docker's first start: clusters.blue.swarm.address_pool = 10.0.0.0/8" in said
    assert "overlay network ingress (10.0.0.0/24) could not reach a1 (10.0.0.11)" in said
    assert "like 172.30.0.0/16" in said
    assert (
        "first start" not in cluster(folder, {"a1": "10.0.0.11"}, blue={"swarm": {"address_pool": "172.30.0.0/16"}})[1]
    )
    assert "first start" not in cluster(folder, {"a1": "10.0.0.11"}, blue={"override": ["voters", "networks"]})[1]

    assert "first start" not in cluster(folder, {"a1": "10.0.2.11"})[1], "no overlay network gets this part of the pool"
    networks = {"workloads": {"networks": {"app": {}, "db": {}, "own": {"subnet": "172.31.8.0/24"}}}}
    assert "overlay network db (10.0.2.0/24)" in cluster(folder, {"a1": "10.0.2.11"}, blue=networks)[1]


def test_hosts_and_jump_hosts_in_the_networks_of_an_engine_are_found(folder: Path) -> None:
    hosts = {"a1": "192.168.5.1"}
    said = cluster(folder, hosts, jump="172.17.5.1")[1]
    assert "docker0 (172.17.0.0/16) on a1 would cut off the jump host (172.17.5.1)" in said
    assert "[{base: 172.26.0.0/16, size: 24}]" in said
    assert "docker_gwbridge (172.18.0.0/16)" in cluster(folder, hosts, jump="172.18.5.1")[1]
    assert "first start" not in cluster(folder, hosts, jump="172.17.5.1", docker=pools("172.26.0.0/16"))[1]
    assert "a1 (192.168.5.1)" in cluster(folder, hosts, docker={"daemon": {"bip": "192.168.5.9/24"}})[1]
    full = pools("192.168.5.0/24")
    assert "leaves no free subnet for docker0 on a1" in cluster(folder, hosts, docker=full)[1]


def test_networks_that_docker_leaves_out_by_itself_are_no_problem(folder: Path) -> None:
    """dockerd takes no part of its pools that a network of the host's own interfaces overlaps."""
    assert "first start" not in cluster(folder, {"a1": "172.17.0.11", "a2": "172.18.0.12"}, jump="172.17.5.1")[1]
    assert "first start" not in cluster(folder, {"a1": "192.168.5.1"}, jump="172.25.5.1")[1], (
        "only the first two parts are taken"
    )


def test_only_hosts_of_a_swarm_need_an_engine_that_allows_swarm_mode(folder: Path) -> None:
    def stack_with(swarm: str, alone: str, common: str) -> tuple[int, str]:
        (folder / "net.yaml").write_text(
            "hosts: {a1: {address: 10.1.0.1, bmc: none}, a2: {address: 10.1.0.2, bmc: none}}"
        )
        profiles = {name: {"daemon": {"firewall-backend": name}} for name in ("iptables", "nftables")}
        fleet = {
            "inventory": ["net.yaml"],
            "consul": CONSUL,
            "docker": {"daemon": {"firewall-backend": common}},
            "tuning": profiles,
            "clusters": {"blue": {"managers": ["a1"]}},
            "pools": {
                "core": {"cluster": "blue", "hosts": ["a1"], "tuning": swarm},
                "alone": {"purpose": "docker", "hosts": ["a2"], "tuning": alone},
            },
        }
        path = folder / "Pulumi.net.yaml"
        path.write_text(yaml.safe_dump({"config": {"metalswarm:fleet": fleet}}))
        return run(str(path))

    assert stack_with("iptables", "nftables", "iptables")[0] == 0
    assert stack_with("iptables", "nftables", "nftables")[0] == 0
    code, said = stack_with("nftables", "iptables", "iptables")
    assert code == 1
    assert "tuning.nftables.daemon.firewall-backend = nftables: does not work in swarm mode" in said


@pytest.mark.parametrize(
    ("daemon", "key"),
    [
        ({"bip": "172.26.0.1"}, "bip"),
        ({"bip": 5}, "bip"),
        ({"features": ["swarm-nftables"], "firewall-backend": "nftables"}, "features"),
        ({"default-address-pools": [{"base": "10.1.0.0/24", "size": 24}, {"base": "10.2.0.0"}]}, "default-address"),
    ],
)
def test_values_that_docker_cannot_read_are_named(folder: Path, daemon: dict[str, object], key: str) -> None:
    code, said = cluster(folder, {"a1": "192.168.5.1"}, docker={"daemon": daemon})
    assert code == 1
    assert f"docker.daemon.{key}" in said


def test_wrong_networks_of_an_engine_are_named(folder: Path) -> None:
    said = cluster(folder, {"a1": "192.168.5.1"}, docker={"daemon": {"bip": "172.26.0.0.1"}})[1]
    assert "docker.daemon.bip = 172.26.0.0.1: is not an address with its network" in said
    wrong = {"daemon": {"default-address-pools": [{"base": "172.26.0.0/16"}]}}
    assert "docker.daemon.default-address-pools" in cluster(folder, {"a1": "192.168.5.1"}, docker=wrong)[1]


def test_the_stack_file_of_a_program_with_swarms_needs_no_hosts(folder: Path) -> None:
    path = folder / "Pulumi.prod.yaml"
    path.write_text(yaml.safe_dump({"config": {"metalswarm:fleet": {"limits": {"destroy": "refuse"}}}}))
    code, said = run(str(path))
    assert (code, "valid, without hosts" in said) == (0, True), said
    path.write_text(yaml.safe_dump({"config": {"metalswarm:fleet": {"limits": {"destroy": "no"}}}}))
    assert run(str(path))[0] == 1
    path.write_text(yaml.safe_dump({"config": {"metalswarm:fleet": {"pools": {}}}}))
    assert "inventory: is missing" in run(str(path))[1]


def test_the_stack_file_of_a_program_can_name_the_binary_of_stackengine(folder: Path) -> None:
    example = (ROOT / "examples" / "components" / "Pulumi.prod.yaml").read_text()
    path = folder / "Pulumi.prod.yaml"
    path.write_text(example)
    code, said = run(str(path))
    assert (code, "valid, without hosts" in said) == (0, True), said
    path.write_text(example.replace("sha256: 6d3e", "sha256: x"))
    assert "clusters.blue.manager.sha256" in run(str(path))[1]
    path.write_text(example.replace("      blue:\n", "      blue:\n        managers: [n1]\n"))
    assert "inventory: is missing" in run(str(path))[1]


def test_without_arguments_the_stack_files_of_the_project_are_checked(
    folder: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    (folder / "below").mkdir()
    monkeypatch.chdir(folder / "below")
    assert run()[0] == 2
    stack(folder, "dev", "one.yaml", ["n2"])
    assert run()[0] == 0
    stack(folder, "prod", "two.yaml", ["db2"])
    code, said = run()
    assert code == 1
    assert "db2 is also claimed by ../Pulumi.dev.yaml" in said
