"""Consul's OOM score on a member."""

from tests.unit.features import machine as machine_module

PATH = "/etc/systemd/system/consul.service.d/metalswarm-oom.conf"


def test_a_running_agent_of_an_earlier_release_gets_it_without_a_restart(stack, machine, monkeypatch):
    main_pid = "systemctl() { case $* in *MainPID*) echo 77 ;; *restart*) exit 1 ;; esac; }\n"
    monkeypatch.setattr(machine_module, "_PROGRAMS", machine_module._PROGRAMS + main_pid)
    machine.write("/proc/77/oom_score_adj", "0\n")
    machine.remove(PATH)
    del stack.state["HostReady"]["revisions"]
    assert stack.status().condition == "other settings"

    stack.up({})

    assert any("`oom_protection` is updated" in line for line in stack.lines)
    assert machine.read("/proc/77/oom_score_adj") == b"-500\n"
    assert b"OOMScoreAdjust=-500" in machine.read(PATH)
    assert "drain" not in machine.events
    assert stack.status().ready
