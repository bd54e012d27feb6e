"""The same servers from each kind of list that people have."""

import json

import pytest

from metalswarm.commands.importers.read import read_list
from metalswarm.commands.importers.servers import take_servers
from metalswarm.errors import InputError, SettingsError

TABLE = """\
Hostname,IP Address,iDRAC IP,MAC Address,Serial Number,Rack
r1-01,10.77.1.11,10.9.1.11,52:54:00:00:01:11,7XK2PQ1,r1
r1-02,10.77.1.12,10.9.1.12,52:54:00:00:01:12,7XK2PQ2,r1
"""
TITLES = TABLE.splitlines()[0]
SERVERS = {
    "r1-01": ("10.77.1.11", "10.9.1.11", ("52:54:00:00:01:11",), "7XK2PQ1", "r1"),
    "r1-02": ("10.77.1.12", "10.9.1.12", ("52:54:00:00:01:12",), "7XK2PQ2", "r1"),
}


def taken(folder, content, name="list"):
    file = folder / name
    file.write_bytes(content.encode() if isinstance(content, str) else content)
    return take_servers(read_list(file), name)


def shown(servers):
    return {one.name: (one.address, one.bmc, one.macs, one.serial, one.rack) for one in servers}


def reordered(text):
    return "".join(",".join(reversed(line.split(","))) + "\n" for line in text.splitlines())


@pytest.mark.parametrize(
    "content",
    [
        TABLE,
        TABLE.replace(",", ";"),
        TABLE.replace(",", "\t"),
        TABLE.replace(",", " , "),
        TABLE.replace("\n", "\r\n"),
        "\ufeff" + TABLE,
        TABLE.replace("Rack", "Rack,Besitzer").replace("r1\n", "r1,Müller\n"),
        "sep=;\n" + TABLE.replace(",", ";"),
        "Servers of the new room,,,,,\nas of 2026-12-01,,,,,\n,,,,,\n" + TABLE,
        TABLE.replace("\n", "\n,,,,,\n"),
        TABLE + ",,,,,\nTotal 2,,,,,\n",
        TABLE.replace(TITLES, TITLES.upper()),
        reordered(TABLE),
        TABLE.replace("r1-01", '"R1-01.example.net"').replace("r1-02", "R1-02.example.net."),
        TABLE.replace("10.77.1.11", "10.77.1.11/24"),
        TABLE.replace("52:54:00:00:01:1", "5254.0000.011"),
        TABLE.replace("52:54:00:00:01:1", "52-54-00-00-01-1"),
        TABLE.replace("52:54:00:00:01:1", "52540000011"),
        TABLE.replace("Hostname", "Name").replace("IP Address", "ip_address").replace("iDRAC IP", "power_address"),
        TABLE.replace("Rack", "Rack,Status,Disk").replace("r1\n", 'r1,active,"3.5"" SATA"\n'),
    ],
)
def test_a_table_gives_the_same_servers_however_it_was_saved(tmp_path, content):
    assert shown(taken(tmp_path, content).servers) == SERVERS


def test_a_workbook_gives_the_same_servers(tmp_path, workbook):
    rows = [line.split(",") for line in TABLE.splitlines()]
    found = taken(tmp_path, workbook({"Rack 1": [["Servers"], [], rows[0], rows[1]], "Rack 2": [rows[0], rows[2]]}))
    assert shown(found.servers) == SERVERS


INSTACKENV = {
    "nodes": [
        {
            "name": "r1-01",
            "pm_type": "ipmi",
            "pm_addr": "10.9.1.11",
            "pm_port": "6230",
            "pm_user": "admin",
            "pm_password": "geheim",
            "ports": [{"address": "52:54:00:00:01:11", "physical_network": "ctlplane"}],
            "cpu": "16",
        }
    ]
}
K0SCTL = """\
apiVersion: k0sctl.k0sproject.io/v1beta1
kind: Cluster
spec:
  hosts:
    - {role: controller, hostname: r1-01, ssh: {address: 10.77.1.11, user: ops, port: 2222}}
"""
TINKERBELL = """\
hostname,bmc_ip,bmc_username,bmc_password,mac,ip_address,netmask,gateway,nameservers,labels,disk
r1-01,10.9.1.11,admin,geheim,52:54:00:00:01:11,10.77.1.11,255.255.255.0,10.77.1.1,1.1.1.1|8.8.8.8,type=cp,/dev/sda
"""
INI = """\
[web]
node[01:03].example.net
db-[a:b] ansible_host=10.77.1.9 bmc_ip=10.9.1.9 # the old one

[web:vars]
ansible_user = ops
[all:vars]
ansible_user=root
ansible_port=2222
"""
YAML = """\
all:
  vars: {ansible_user: root}
  children:
    web:
      vars: {ansible_user: ops}
      hosts:
        r1-01: {ansible_host: 10.77.1.11, bmc_ip: 10.9.1.11, ansible_become_password: !vault "x"}
"""


@pytest.mark.parametrize(
    "content",
    [
        json.dumps(INSTACKENV),
        "# our nodes\n" + json.dumps(INSTACKENV),
        "// our nodes\n" + json.dumps(INSTACKENV),
        "```json\n" + json.dumps(INSTACKENV, indent=2) + "\n```\n",
        json.dumps(INSTACKENV).replace("}]}", "},],}"),
    ],
)
def test_a_list_for_openstack_has_bmcs_with_logins(tmp_path, content):
    (server,) = taken(tmp_path, content).servers
    assert (server.bmc, server.bmc_port, server.macs) == ("10.9.1.11", 6230, ("52:54:00:00:01:11",))
    assert (server.login.user, server.login.password) == ("admin", "geheim")
    assert "geheim" not in repr(server)


def test_a_configuration_of_k0sctl_has_ssh_logins(tmp_path):
    found = taken(tmp_path, K0SCTL)
    (server,) = found.servers
    assert (server.name, server.address, server.user, server.ssh_port) == ("r1-01", "10.77.1.11", "ops", 2222)
    assert found.kind == "a configuration of k0sctl"


def test_a_list_for_tinkerbell_has_everything(tmp_path):
    (server,) = taken(tmp_path, TINKERBELL).servers
    assert (server.address, server.bmc, server.macs) == ("10.77.1.11", "10.9.1.11", ("52:54:00:00:01:11",))


@pytest.mark.parametrize("end", ["\n", "\r\n", "\r"])
def test_an_ansible_inventory_in_ini_has_ranges_and_variables_of_groups(tmp_path, end):
    text = INI.replace("db-[a:b]", "db-a").replace("\n", end)
    servers = {server.name: server for server in taken(tmp_path, text).servers}
    assert list(servers) == ["node01", "node02", "node03", "db-a"]
    assert {server.user for server in servers.values()} == {"ops"}
    assert {server.ssh_port for server in servers.values()} == {2222}
    assert (servers["db-a"].address, servers["db-a"].bmc) == ("10.77.1.9", "10.9.1.9")


@pytest.mark.parametrize(
    "content",
    [
        YAML,
        json.dumps(
            {
                "_meta": {
                    "hostvars": {"r1-01": {"ansible_host": "10.77.1.11", "bmc_ip": "10.9.1.11", "ansible_user": "ops"}}
                },
                "all": {"children": ["ungrouped", "web"]},
                "web": {"hosts": ["r1-01"]},
            }
        ),
    ],
)
def test_an_ansible_inventory_in_yaml_or_json_has_the_same_servers(tmp_path, content):
    (server,) = taken(tmp_path, content).servers
    assert (server.name, server.address, server.bmc, server.user) == ("r1-01", "10.77.1.11", "10.9.1.11", "ops")


def test_servers_without_names_get_new_ones(tmp_path):
    found = taken(tmp_path, "bmc_ip,serial\n10.9.1.11,7XK2PQ1\n10.9.1.12,\n")
    assert [server.name for server in found.servers] == ["7xk2pq1", "bmc-10-9-1-12"]


def test_equal_names_in_two_domains_keep_their_domain(tmp_path):
    found = taken(tmp_path, "fqdn,ip\nweb.a.example,10.0.0.1\nweb.b.example,10.0.0.2\ndb.a.example,10.0.0.3\n")
    assert [server.name for server in found.servers] == ["web-a-example", "web-b-example", "db"]


def test_a_server_with_a_row_for_each_card_is_one(tmp_path):
    found = taken(tmp_path, "device,ip,mac\nn1,10.0.0.1,52:54:00:00:00:01\nn1,,52:54:00:00:00:02\n")
    assert [server.macs for server in found.servers] == [("52:54:00:00:00:01", "52:54:00:00:00:02")]


@pytest.mark.parametrize(
    ("content", "told"),
    [
        ("name,ip\nn1,10.0.0.999\n", "list: line 2 (n1): ip = 10.0.0.999: is not an address"),
        ("name,mac\nn1,1.12233E+11\n", "line 2 (n1): mac = 1.12233E+11: was shortened by a spreadsheet"),
        ("name,ip\nn1,10.0.0.1\nn1,10.0.0.2\n", "line 3: n1 is already in line 2, with another address"),
        ("name,ip,rack\nn1,10.0.0.1,r1,left\n", "line 2: has 4 cells below 3 titles"),
        ('name,ip\nn1,"10.0.0.1\nn2,10.0.0.2\n', "allowed: quotes in pairs"),
        ("name,bmc_ip,bmc_port\nn1,10.9.0.1,70000\n", "bmc_port = 70000: "),
        ("rack,serial\nr1,7XK2PQ1\n", "names no server; allowed: a column such as `name`"),
        ("hosts: {n1: {address: 10.0.0.1, bmc: none}}\n", "is an inventory of Metalswarm"),
        ("a: [1, 2]\n", "has no list of servers"),
        ('{"nodes": [}', "line 1: is not JSON"),
        ("Dear team, please order\n", "line 1: is no part of a list of servers"),
        ("[a:children]\nb\n[b:children]\na\n", "contains itself"),
        ("n[1:20000]\n", "more than 10000 hosts"),
        ("name,ip\n", "has no servers"),
        ("srv1,root,geheim,10.0.1.1\n", "line 1: is no part of a list of servers"),
        ("Rechner;Adresse;Kennwort\nr1;10.0.0.1;geheim\n", "line 1: is no part of a list of servers"),
        ("web: {hosts: [{role: db, password: geheim}]}\n", "web.hosts: has an entry that is no name"),
        ("name,ip,ip\nn1,10.0.0.1,10.9.0.1\n", "line 1: two columns are titled ip"),
        ("name,mac,bmc_ip,bmc_password\nn1,geheim,10.9.0.1,x\n", "line 2 (n1): mac: is not a MAC address"),
        (b"\x00\x01\x02\x81" * 10, "allowed: "),
    ],
)
def test_a_wrong_list_is_refused_with_the_cause(tmp_path, content, told):
    with pytest.raises(SettingsError) as refused:
        taken(tmp_path, content)
    assert told in str(refused.value)
    assert "geheim" not in str(refused.value)


def test_rows_that_are_no_servers_are_named(tmp_path):
    text = "name,ip,status\n# old,10.0.0.9,\nn1,10.0.0.1,Active\nn2,10.0.0.2,Decommissioning\nNote: geheim,,\n"
    found = taken(tmp_path, text)
    assert [server.name for server in found.servers] == ["n1", "n2"]
    assert found.notes == (
        "left out, because the name begins with #: line 2",
        "taken, although its status is Decommissioning: n2",
        "left out, because nothing tells a server: line 5",
    )


def test_titles_that_come_again_may_have_another_order(tmp_path):
    text = "name,ip,bmc_ip\na,10.0.0.1,10.9.0.1\nname,bmc_ip,ip\nb,10.9.0.2,10.0.0.2\n"
    assert [(one.address, one.bmc) for one in taken(tmp_path, text).servers] == [
        ("10.0.0.1", "10.9.0.1"),
        ("10.0.0.2", "10.9.0.2"),
    ]


def test_a_sheet_without_titles_is_named(tmp_path, workbook):
    found = taken(tmp_path, workbook({"Rack 1": [["name", "ip"], ["a", "10.0.0.1"]], "Rack 2": [["b", "10.0.0.2"]]}))
    assert found.notes == ("left out, because no line has titles of columns: sheet Rack 2",)


def test_each_ansible_host_may_use_either_name_of_a_variable(tmp_path):
    text = "[web]\nn1 ansible_host=10.1.0.11 ansible_ssh_port=2222\nn2 ansible_ssh_host=10.1.0.12 ansible_port=2200\n"
    servers = taken(tmp_path, text).servers
    assert [(one.address, one.ssh_port) for one in servers] == [("10.1.0.11", 2222), ("10.1.0.12", 2200)]


def test_host_variables_that_are_no_map_are_refused(tmp_path):
    with pytest.raises(SettingsError, match="hostvars: has an entry that is no map"):
        taken(tmp_path, '{"_meta": {"hostvars": {"a": "x"}}, "all": {"hosts": ["a"]}}')


def test_dhcp_is_no_name_of_a_bmc(tmp_path):
    found = taken(tmp_path, TABLE.replace("10.9.1.12", "DHCP"))
    assert not found.servers[1].bmc
    assert "no address for their BMC: r1-02" in "".join(found.notes)


@pytest.mark.parametrize("encoding", ["utf-16", "utf-16-le", "cp1252"])
def test_a_list_in_another_encoding_names_the_cure(tmp_path, encoding):
    with pytest.raises(InputError, match=r'(?s)is not text in UTF-8.*choose "CSV UTF-8"'):
        taken(tmp_path, TABLE.replace("r1\n", "Müller\n").encode(encoding))
