"""`metalswarm init --from` with the lists in `cases`, which are modelled on public ones."""

import socket
from pathlib import Path

import pytest
import yaml
from typer.testing import CliRunner

from metalswarm.cli.init import app
from metalswarm.errors import SettingsError

CASES = Path(__file__).with_name("cases")


@pytest.fixture(autouse=True)
def project(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)


def init(file, *options):
    """Import a case by its name, or a text."""
    if "\n" in file:
        Path("list").write_text(file)
    path = "list" if "\n" in file else str(CASES / file)
    return CliRunner().invoke(app, ["--from", path, *options], catch_exceptions=False).output


def hosts():
    return yaml.safe_load(Path("inventory/prod.yaml").read_text())["hosts"]


def column(key):
    return {name: entry.get(key) for name, entry in hosts().items()}


@pytest.mark.parametrize(
    ("file", "key", "values"),
    [
        ("comment-first.ini", "address", {"web1": "10.1.0.11", "web2": "10.1.0.12"}),
        ("group-named-server.ini", "address", {"m1": "10.1.0.11", "w1": "10.1.0.21", "w2": "10.1.0.22"}),
        ("group-twice.yml", "address", {"web1": "10.1.0.11"}),
        ("group-twice.yml", "ssh", {"web1": {"port": 2222}}),
        ("licence-column.csv", "bmc", {"b1": "10.9.0.11", "b2": "10.9.0.12"}),
        ("name,ip,iDRAC\nb1,10.1.0.11,Enterprise\n", "bmc", {"b1": "none"}),
        ("name,Address,IP Addresses\nb1,Main Street 4,10.1.0.11\n", "address", {"b1": "10.1.0.11"}),
        ("two-makers.csv", "bmc", {"d1": "10.9.0.11", "h1": "10.9.0.12"}),
        ("other-titles.csv", "address", {"web1": "10.1.0.11"}),
        ("other-titles.csv", "macs", {"web1": ["00:00:5e:00:53:01"]}),
        ("other-titles.csv", "bmc", {"web1": "10.9.0.11"}),
        ("name,bmc_ip,Gateway IP,Mgmt IP\nb1,10.9.0.1,10.1.0.1,10.8.0.1\n", "macs", {"b1": None}),
        ("blades.csv", "bmc", {f"b{at}": {"address": "10.9.0.11", "system": str(at)} for at in (1, 2)}),
        ("netbox.json", "rack", {"n1": "R1"}),
        ("map-by-name.yml", "bmc", {"web1": "10.9.0.11"}),
        ("map-by-name.yml", "macs", {"web1": ["00:00:5e:00:53:01"]}),
        ("several-documents.yml", "bmc", {"web1": "10.9.0.11", "web2": "10.9.0.12"}),
        ("wiki.md", "address", {"web1": "10.1.0.11"}),
    ],
)
def test_a_list_gives_the_right_values(file, key, values):
    init(file)
    assert column(key) == values


@pytest.mark.parametrize(
    ("file", "note"),
    [
        ("netbox.json", "the file has only 1 of 120 entries"),
        ("netbox.json", "taken, although its status is decommissioning: n1"),
        ("dns-names.ini", "`--resolve` looks up missing addresses in DNS"),
        ("name,bmc_ip,Admin IP,Storage IP\nb1,10.9.0.1,10.1.0.1,10.2.0.1\n", "not used: Admin IP, Storage IP"),
        ("name,bmc_ip,Gateway IP,Mgmt IP\nb1,10.9.0.1,10.1.0.1,10.8.0.1\n", "not used: Gateway IP, Mgmt IP"),
        ("name,ip\nb1,10.1.0.1 (old)\n", "text beside the address is left out: b1"),
        ("name,ip,bmc_url\nb1,10.1.0.1,http://10.9.0.1/login.html\n", "are left out: b1 (http:// /login.html)"),
        ("name,ip,iDRAC IP,iLO IP\nb1,10.1.0.1,10.9.0.1,10.9.0.2\n", "the first of several values is used: b1 (BMC)"),
    ],
)
def test_what_is_not_imported_is_reported(file, note):
    assert note in init(file)


def test_a_url_gives_system_port_and_plain_http():
    assert "their BMC password is sent unencrypted: b2" in init("bmc-urls.csv")
    assert column("bmc") == {
        "b1": {"address": "10.9.0.11", "system": "2"},
        "b2": {"address": "10.9.0.12", "system": "1", "plain_http": True, "port": 8000},
    }


def test_another_blade_of_a_known_bmc_is_added():
    init("".join((CASES / "blades.csv").read_text().splitlines(keepends=True)[:2]))
    init("blades.csv")
    assert list(hosts()) == ["b1", "b2"]


def test_only_a_pair_of_quotes_is_removed_from_a_password():
    assert init("password-quote.ini", "--login", "default") == 'admin:ab1"\n'


def test_each_maker_has_its_own_login():
    table = "name,iDRAC IP,iDRAC user,iDRAC password,iLO IP,iLO user,iLO password\nh1,,root,a,10.9.0.2,admin,b\n"
    assert init(table, "--login", "default") == "admin:b\n"


def test_switches_and_windows_are_left_out_and_a_jump_host_is_named():
    said = init("switches.ini", "--cluster", "blue")
    assert list(hosts()) == ["web1"]
    assert "as a Linux server by SSH: sw1, ad1" in said
    assert "`ssh.jump` in the inventory: web1" in said


def test_names_are_resolved_on_request(monkeypatch):
    def look_up(name, port):
        if name != "web2.example.net":
            raise socket.gaierror
        return [(0, 0, 0, "", (address, 0)) for address in ("2001:db8::12", "10.1.0.12", "127.0.1.1")]

    monkeypatch.setattr(socket, "getaddrinfo", look_up)
    assert "not found in DNS: web1.example.net" in init("dns-names.ini", "--resolve")
    assert hosts()["web2"] == {"address": "10.1.0.12", "bmc": "none"}
    assert hosts()["web1"]["hold"]


def test_columns_can_be_named_and_the_printed_commands_name_them_too():
    table = "Rechner;Adresse;Karte;Wer;Wort\nr1;10.0.0.1;10.9.0.1;admin;geheim\n"
    named = ["name=Rechner", "address=adresse", "bmc=Karte", "bmc-user=Wer", "bmc-password=Wort"]
    said = init(table, *(f"--column={one}" for one in named))
    assert hosts() == {"r1": {"address": "10.0.0.1", "bmc": "10.9.0.1"}}
    assert "--column bmc-password=Wort --stack prod --login default" in said


@pytest.mark.parametrize(
    ("file", "options", "told"),
    [
        ("bad-port.csv", [], "line 2 (b1): bmc_url = "),
        ("name,bmc_url\nb1,https://admin:geheim@10.9.0.1:x/\n", [], "line 2 (b1): bmc_url: is not a URL"),
        ("wiki.md", ["--column=ip=IP"], "allowed: FIELD=TITLE, once for each of name, address"),
        ("wiki.md", ["--column=rack=Row"], "has no values below this title; allowed: Name, IP, BMC"),
        ("nodes: [{name: a}]\n---\nnodes: [{name: b}]\n", [], "has 2 YAML documents"),
        ("kind: BareMetalHost\n---\nkind: BareMetalHost\nspec: {a: ]\n", [], "line 4"),
    ],
)
def test_a_wrong_list_or_option_is_refused_and_nothing_is_written(file, options, told):
    with pytest.raises(SettingsError) as refused:
        init(file, *options)
    assert told in str(refused.value)
    assert "geheim" not in str(refused.value)
    assert not Path("inventory").exists()


@pytest.mark.parametrize("file", ["wiki.md", "comment-first.ini", "netbox.json", "map-by-name.yml"])
def test_a_list_is_found_behind_very_many_empty_lines(file):
    assert "wrote inventory/prod.yaml" in init("\n" * 300_000 + (CASES / file).read_text())


THREE = "a,10.1.0.1,%s\nb,10.1.0.2,%s\nc,10.1.0.3,%s\n"


@pytest.mark.parametrize(
    ("file", "managers", "left_out"),
    [
        ("roles.csv", "web1, web2, web3", ["ap1", "core1", "pdu1"]),
        ("groups.ini", "swarm1, swarm2, swarm3", []),
        ("[switches]\na\n[rack_pdus]\nb\n[firewall]\nc\n[web]\nd\ne\nf\n", "d, e, f", ["a", "b"]),
        ("[managers:children]\nx\n[x]\nd\ne\nf\n[web]\na\n", "d, e, f", []),
        ("name,ip,Type\n" + THREE % ("ToR switch", "AP server", "UPS"), "b", ["a", "c"]),
        ("name,ip,Asset Type\n" + THREE % ("CoreSwitch", "Server rack PDU", "web"), "c", ["a", "b"]),
        ("name,ip,Kind\n" + THREE % ("WiFi", "Power", "Swarm node and router"), "c", ["a"]),
        ("name,ip,Description\n" + THREE % ("Core switch", "APC Rack PDU", "on switch 2"), "c", []),
        ("name,ip,Role,Type\na,10.1.0.1,Server,X11-AP-2\n", "a", []),
        ("name,ip,role\na,,switch\na,10.1.0.1,\nb,10.1.0.2,web\n", "b", ["a"]),
        ("[ap_southeast]\na\n[eu]\nb\n", "a", []),
        ("[switches:children]\nstack_master\n[stack_master]\na\n[web]\nb\n", "b", []),
        ("[all]\ncoresw1\ncoreswitch\nrouter\nweb\n", "web", []),
        ("[switches]\ns[1:7]\n[web]\nw\n", "w", ["s1, s2, s3, s4, s5, s6, s7"]),
        ("[network]\na\n[tor]\nb\n[servers]\nc\n", "c", []),
        ("[domain_controllers]\na\n[unifi_controller]\nb\n[kube_control_plane]\nc\nd\ne\n", "c, d, e", []),
        ("name,ip\npdu-1,10.1.0.1\nsw1,10.1.0.2\nweb1,10.1.0.3\n", "web1", []),
        ('[{"name": "a", "role": {"slug": "access-switch"}}, {"name": "b", "role": {"slug": "db"}}]\n', "b", ["a"]),
    ],
)
def test_only_servers_become_managers_and_other_devices_are_named(file, managers, left_out):
    lines = init(file, "--cluster", "c").splitlines()
    assert f"c: managers {managers}" in lines
    assert [line.rpartition(": ")[2] for line in lines if "is not a server role or group" in line] == left_out
    assert not hosts().keys() & left_out


@pytest.mark.parametrize(
    ("file", "managers", "others"),
    [
        ("[leafs]\nleaf[1:2]\n[servers]\nsrv[1:3]\n", "srv1, srv2, srv3", "leaf1, leaf2"),
        ("[leafs]\nleaf[1:2]\n[webservers]\nsrv[1:2]\n", "srv1", "leaf1, leaf2"),
        ("[admin]\nlaptop\n[swarm_managers]\nm1\n[swarm_workers]\nw[1:2]\n", "m1, w1, w2", "laptop"),
        ("[workstations]\na\n[web]\nn[1:2]\n", "n1", "a"),
        ("[spines]\na\n[web]\nn[1:3]\n", "n1, n2, n3", "a"),
        ("[laptops]\na\n[docker]\na\nn[1:3]\n[ups_monitor]\nn1\n", "n1, n2, n3", "a"),
        ("[nfs_server]\nx\n[compute]\nn[1:3]\n[other]\na[1:7]\n", "n1, n2, n3", "a1, a2, a3, a4, a5, a6, a7"),
        ("[observers]\na\n[dns_servers]\nb\n[docker]\nn[1:3]\n", "n1, n2, n3", "a"),
        (
            "name,ip,type\n" + THREE % ("ConsoleServer", "DistRouter", "Workstation") + "d,10.1.0.4,Server\n",
            "d",
            "a, b, c",
        ),
    ],
)
def test_managers_are_among_the_servers_of_a_list_and_the_rest_is_named(file, managers, others):
    said = init(file, "--cluster", "c")
    assert f"c: managers {managers}\n" in said
    assert f"or a swarm member, so never chosen as a manager; {REMOVE}: {others}\n" in said


def test_a_list_of_other_devices_is_refused():
    with pytest.raises(SettingsError, match=r"has no servers \(left out, because PDU"):
        init("name,ip,role\na,10.1.0.1,PDU\n")


@pytest.mark.parametrize("as_items", [False, True])
def test_hardware_of_tinkerbell_has_address_mac_and_bmc(as_items):
    hardware = yaml.safe_load((CASES / "tinkerbell.yaml").read_text())
    hardware["spec"]["bmcRef"] = {"kind": "Machine", "name": "m"}
    bmc = {**hardware, "kind": "Machine", "metadata": {"name": "m"}, "spec": {"connection": {"host": "10.9.0.1"}}}
    init(yaml.safe_dump_all([{"kind": "List", "items": [hardware, bmc]}] if as_items else [hardware, bmc]))
    assert hosts() == {"web1": {"address": "192.0.2.11", "bmc": "10.9.0.1", "macs": ["02:00:00:00:00:11"]}}


@pytest.mark.parametrize(
    ("file", "options"), [("tinkerbell.yaml", []), ("k0sctl.yaml", ["--column=address=privateAddress"])]
)
def test_a_host_of_tinkerbell_or_k0sctl_keeps_its_name(file, options):
    init(file, *options)
    assert column("address") == {"web1": "192.0.2.11"}


@pytest.mark.parametrize("options", [[], ["--column=ssh-address=ansible_host"]])
def test_a_private_address_for_the_cluster_keeps_the_public_one_for_ssh(options):
    init("[managers]\nm1 ansible_host=203.0.113.1 private_ip=10.0.1.1\n", "--column=address=private_ip", *options)
    assert hosts() == {"m1": {"address": "10.0.1.1", "bmc": "none", "ssh": {"address": "203.0.113.1"}}}


def test_a_column_with_private_addresses_is_offered():
    said = init("[managers]\nm1 ansible_host=203.0.113.1 private_ip=10.0.1.1\n")
    assert "`--column address=private_ip --column ssh-address=ansible_host`" in said
    assert hosts() == {"m1": {"address": "203.0.113.1", "bmc": "none"}}


def test_tinkerbell_gives_the_port_of_redfish():
    hardware = yaml.safe_load((CASES / "tinkerbell.yaml").read_text())
    hardware["spec"]["bmcRef"] = {"kind": "Machine", "name": "m"}
    connection = {"host": "10.9.0.1", "providerOptions": {"redfish": {"port": 8443}}}
    bmc = {**hardware, "kind": "Machine", "metadata": {"name": "m"}, "spec": {"connection": connection}}
    init(yaml.safe_dump_all([hardware, bmc]))
    defaults = yaml.safe_load(Path("inventory/prod.yaml").read_text())["defaults"]["bmc"]
    assert (defaults | hosts()["web1"]["bmc"]).items() >= {"protocol": "redfish", "port": 8443}.items()


def test_tinkerbell_gives_system_and_port_of_the_bmc_in_the_same_namespace():
    options = {"a": {"redfish": {"systemName": "2"}}, "b": {"ipmitool": {"port": 6230}}, "c": {}}
    resources = [
        {"apiVersion": "v1", "kind": kind, "metadata": {"name": name, "namespace": host}, "spec": spec}
        for at, (host, own) in enumerate(options.items(), 1)
        for kind, name, spec in (
            ("Hardware", host, {"bmcRef": {"name": "m"}}),
            ("Machine", "m", {"connection": {"host": f"10.9.0.{at}", "port": 0, "providerOptions": own}}),
        )
    ]
    assert "Redfish Id differs from its name" in init(yaml.safe_dump_all(resources))
    assert column("bmc") == {
        "a": {"address": "10.9.0.1", "system": "2"},
        "b": {"address": "10.9.0.2", "protocol": "ipmi", "port": 6230},
        "c": {"address": "10.9.0.3", "protocol": "auto"},
    }
    assert yaml.safe_load(Path("inventory/prod.yaml").read_text())["defaults"]["bmc"]["protocol"] == "redfish"


def test_hosts_of_k0sctl_without_ssh_are_left_out_and_a_bastion_is_named():
    listed = [
        {"hostname": "a", "localhost": {"enabled": True}},
        {"winRM": {"address": "10.1.0.2"}},
        {"hostname": "c", "ssh": {"address": "10.1.0.3", "bastion": {"address": "10.2.0.1"}}},
    ]
    document = {"apiVersion": "k0sctl.k0sproject.io/v1beta1", "spec": {"hosts": listed}}
    said = init(yaml.safe_dump_all([document, {"apiVersion": "k0s.k0sproject.io/v1beta1", "kind": "ClusterConfig"}]))
    assert column("address") == {"c": "10.1.0.3"}
    for note in ("this computer: a", "with WinRM: 10.1.0.2", "behind a jump host"):
        assert note in said


REMOVE = "remove from the inventory and the stack file any that is not a server"


def test_a_list_with_only_names_of_devices_says_so():
    assert f"but the list has no other servers; {REMOVE}: sw1, sw2" in init("[all]\nsw1\nsw2\n")


def test_a_suspected_device_is_named_with_advice():
    assert f"never chosen as a manager; {REMOVE}: sw1" in init("[all]\nsw1\nweb1\n")


def test_hosts_of_k0sctl_may_use_both_ssh_clients():
    listed = [
        {"hostname": "a", "role": "worker", "ssh": {"address": "10.1.0.1"}},
        {"hostname": "b", "role": "controller+worker", "openSSH": {"address": "10.1.0.2"}},
    ]
    document = {"apiVersion": "k0sctl.k0sproject.io/v1beta1", "spec": {"hosts": listed}}
    assert "c: managers b" in init(yaml.safe_dump(document), "--cluster", "c")
    assert column("address") == {"a": "10.1.0.1", "b": "10.1.0.2"}


def test_a_host_of_k0sctl_is_named_after_its_ssh_address():
    init("k0sctl.yaml")
    assert list(hosts()) == ["web1"]


@pytest.mark.parametrize(
    ("table", "serials"),
    [
        ("name,ip,S/N,Service Tag\n" + THREE % ("1,7XA", "2,7XB", "3,7XC"), ["7XA", "7XB", "7XC"]),
        ("name,ip,Serial No.\n" + THREE % ("07.", "08.", "12."), [None] * 3),
        ("name,ip,Serial No.\n" + THREE % ("4711001", "4711002", "4711003"), ["4711001", "4711002", "4711003"]),
    ],
)
def test_a_column_that_counts_the_rows_is_no_serial_number(table, serials):
    init(table)
    assert list(column("serial").values()) == serials


@pytest.mark.parametrize(
    ("titles", "cells", "bmc"),
    [
        ("bmc_url,bmc_type", "https://10.9.0.1:8443,idrac", {"protocol": "auto", "redfish_port": 8443}),
        ("bmc_url,bmc_port", "https://10.9.0.1:8443,623", {"protocol": "redfish", "port": 8443}),
        ("bmc_url,bmc_type", "https://10.9.0.1:8443,ipmi", {"protocol": "ipmi"}),
        ("bmc,bmc_type,redfish_port", "10.9.0.1,ilo,8443", {"protocol": "auto", "redfish_port": 8443}),
        ("bmc", "10.9.0.1:8443", {"protocol": "redfish", "port": 8443}),
        ("bmc", "10.9.0.1", {"protocol": "auto"}),
        ("bmc", "10.9.0.1:6230", {"protocol": "ipmi", "port": 6230}),
        ("bmc,bmc_port", "10.9.0.1,443", {"protocol": "redfish"}),
        ("bmc,bmc_type", "10.9.0.1:8443,ipmi", {"protocol": "ipmi", "port": 8443}),
        ("bmc,bmc_type", "10.9.0.1:8443,https", {"protocol": "redfish", "port": 8443}),
        ("bmc,bmc_type", "10.9.0.1:8443,idrac", {"protocol": "auto", "redfish_port": 8443}),
        ("bmc,bmc_type,bmc_port", "10.9.0.1,ilo,8443", {"protocol": "auto", "redfish_port": 8443}),
        ("bmc,redfish_port", "10.9.0.1,8443", {"protocol": "redfish", "port": 8443}),
        ("bmc", "10.9.0.1:8443/redfish/v1/Systems/2", {"protocol": "redfish", "port": 8443, "system": "2"}),
        ("redfish_address,redfish_system_id", "10.9.0.1,/redfish/v1/Systems/2", {"protocol": "redfish", "system": "2"}),
        ("pm_addr,pm_type,pm_system_id", "10.9.0.1,idrac,System.1", {"protocol": "auto", "system": "System.1"}),
        ("power_address,power_parameters.node_id", "10.9.0.1,2", {"protocol": "redfish", "system": "2"}),
    ],
)
def test_port_and_system_of_redfish_become_its_settings(titles, cells, bmc):
    table = f"name,ip,{titles}\nb1,10.1.0.1,{cells}\n"
    init(table)
    defaults, own = yaml.safe_load(Path("inventory/prod.yaml").read_text())["defaults"]["bmc"], hosts()["b1"]["bmc"]
    own = own if isinstance(own, dict) else {"address": own}
    assert defaults | own == {"address": "10.9.0.1", "credentials": "default", **bmc}
    assert "the inventory has all of them" in init(table.replace("b1", "renamed"))
