"""Inventories give the same hosts and values as in `ansible-inventory`, and so does its output."""

import json
import os
import subprocess
from pathlib import Path

import pytest

from bench.ansible.install import ensure_ansible
from metalswarm.commands.importers.read import read_list
from metalswarm.commands.importers.rows import flatten

pytestmark = pytest.mark.full

CASES = Path(__file__).with_name("cases")
INI = """\
; hosts without a group
first.example.net:2201 note="two words" # a comment
2001:db8::5
[2001:db8::6]:2202

[server]
node[08:12:2] rack=r1 serial=007
db-[a:c].example.net macs='["00:00:5e:00:53:01", "00:00:5e:00:53:02"]'
[agent:hosts]
node10 rack=r2 bmc_password='a#b'

[swarm:children]
server
agent # the workers

[server:vars]
ansible_group_priority=5
ansible_user = "ops" # quoted
bmc_user='a' 'b'
[agent:vars]
ansible_user=agent
[swarm:vars]
ansible_user=swarm
ansible_port=2222 # the usual one
bmc_password=it's "odd" # all of it
[all:vars]
ansible_user=root
"""
YAML = """\
all:
  hosts:
    first:2201:
  vars: &usual {ansible_user: root}
  children:
    web:
      vars: {<<: *usual, rack: r1}
      hosts:
        web[1:3]: {bmc: {user: admin}}
    prod:
      vars: {rack: r0, ansible_port: 22}
      children:
        web:
          hosts:
            web2: {serial: AB12}
db:
  hosts: db1
"""
TEXTS = {"all.ini": INI, "all.yml": YAML}
TEXTS |= {file.name: file.read_text() for file in (*CASES.glob("*.ini"), CASES / "group-twice.yml")}


def values(file):
    ours = {"inventory_hostname", "ansible_group_priority"}
    return {row.place: {key: row.values[key] for key in row.values.keys() - ours} for row in read_list(file).rows}


@pytest.mark.parametrize("name", sorted(TEXTS))
def test_the_hosts_and_values_are_those_of_ansible(tmp_path, name):
    file, output = tmp_path / name, tmp_path / "output.json"
    file.write_text(TEXTS[name])
    environment = {"ANSIBLE_HOME": str(tmp_path), "ANSIBLE_INVENTORY_UNPARSED_FAILED": "true", "LC_ALL": "C.UTF-8"}
    command = [ensure_ansible().python.with_name("ansible-inventory"), "--list", "--inventory", file]
    done = subprocess.run(command, env=os.environ | environment, stdin=subprocess.DEVNULL, capture_output=True)
    assert done.returncode == 0, done.stderr
    output.write_bytes(done.stdout)
    theirs = json.loads(done.stdout)
    names = {host for group in theirs.values() for host in group.get("hosts", ())}
    wanted = {host: flatten(theirs["_meta"]["hostvars"].get(host, {})) for host in names}
    assert values(file) == wanted
    assert values(output) == wanted
