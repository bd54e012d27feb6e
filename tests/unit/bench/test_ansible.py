"""Report of the comparison with Ansible, and its summary in the README."""

from bench.ansible.processor import Used
from bench.ansible.programs import parse_samples
from bench.ansible.report import (
    SUMMARY,
    Measured,
    distance_table,
    floor_table,
    headlines,
    program_table,
    rack_report,
    report,
    summary,
    table,
    with_summary,
)
from bench.ansible.steps import STEPS, Cluster
from bench.figures import Headline
from tools.cache import ROOT

SECONDS = {name: [8.0, 9.0, 30.0] for name in STEPS}
OURS = Measured(
    {**SECONDS, "first": [10.0, 40.0, 20.0], "none": [2.0], "refresh": [4.0]}, sent=300, failed=2, start=[1.0]
)
THEIRS = Measured({**SECONDS, "first": [50.0, 30.0, 50.0], "none": [31.0]}, sent=900)


def test_a_step_is_judged_by_the_ratio_of_medians():
    text = table(OURS, THEIRS)
    assert "| five bare hosts to a swarm | 20.0 s (10.0-40.0) | 50.0 s (30.0-50.0) | 2.5 | at least 1.5 | yes |" in text
    assert "| one more worker | 9.0 s (8.0-30.0) | 9.0 s (8.0-30.0) | 1.0 | at least 2.2 | **no** |" in text


def test_a_refresh_is_compared_with_the_playbook_without_changes():
    assert "| 4.0 s | 31.0 s | 7.8 | at least 3.5 | yes |" in table(OURS, THEIRS)


def test_steps_that_were_not_measured_are_left_out():
    assert len(table(Measured({"label": [1.0]}), Measured({"label": [9.0]})).splitlines()) == 3


def test_the_floor_is_the_share_of_the_hosts_and_the_start_of_pulumi():
    ours = Measured(used={"first": [Used(130, 20) - Used(100, 11)], "refresh": [Used(3, 4)]}, start=[1.0, 9.0, 0.5])
    assert floor_table(ours, THEIRS, cores=2).splitlines()[2:] == [
        "| five bare hosts to a swarm | 30.0 s | 9.0 s | 16.0 s | 3.1 |",
        "| `up --refresh` | 3.0 s | 4.0 s | 2.5 s | 12.4 |",
    ]


def test_samples_are_added_up_by_family_and_none_is_lost():
    samples = "  dpkg-deb  200000000 \n   apt-get  100000000 \n apt-get  100000000 \n  two words  500000000 \n"
    ours = Measured(programs={"refresh": parse_samples(samples)})
    theirs = Measured(programs={"none": {"python3": 2.0, "(dockerd)": 0.1, "dockerd": 0.3}})
    assert program_table(ours, theirs).splitlines()[::2] == [
        "| step | apt, dpkg | Docker | Consul | systemd | Python | sshd, shells | others |",
        "| `up --refresh` | 0.4/0.0 | 0.0/0.3 | 0.0/0.0 | 0.0/0.1 | 0.0/2.0 | 0.0/0.0 | 0.5/0.0 |",
    ]


def test_the_table_at_the_top_names_the_peer():
    assert Headline("`up --refresh`", "4.0 s", "Ansible with Mitogen: 31.0 s") in headlines(OURS, THEIRS)


def test_the_report_counts_failed_requests():
    text = " ".join(report(OURS, THEIRS, cores=2, memory=24).split())
    assert "Failed requests: 2 of 300 with `pulumi up`, 0 of 900 with Ansible." in text


def test_the_report_has_no_goals():
    assert "| 20.0 s (10.0-40.0) | 50.0 s (30.0-50.0) | 2.5 |\n" in report(OURS, THEIRS, cores=2, memory=24)


def test_the_readme_gets_one_summary():
    benchmarks = report(OURS, THEIRS, cores=2, memory=24)
    told = summary(benchmarks)
    assert "2.5 times as fast as Ansible with Mitogen" in told
    assert "`pulumi up --refresh` checks all hosts 7.8 times as fast" in told
    first = with_summary("# Readme\n\nHello.\n\n## Try it\n", benchmarks.replace("| 2.5 |", "| 1.1 |"))
    assert with_summary(first, benchmarks) == f"# Readme\n\nHello.\n\n{told}\n\n## Try it\n"


def test_the_summary_stays_in_its_section_of_the_readme():
    benchmarks = report(OURS, THEIRS, cores=2, memory=24)
    readme = "# Readme\n\nHello.\n\n## Speed\n\n{}\n\n## Manual\n"
    earlier = readme.format(f"{SUMMARY}9 times as fast.")
    assert with_summary(earlier, benchmarks) == readme.format(summary(benchmarks))


def test_the_readme_repeats_the_figures_of_the_benchmarks():
    """Before the first measurement, both have none."""
    benchmarks = (ROOT / "docs" / "benchmarks.md").read_text(encoding="utf-8")
    readme = (ROOT / "README.md").read_text(encoding="utf-8")
    told = [line for line in readme.splitlines() if line.startswith(SUMMARY)]
    assert told == ([summary(benchmarks)] if "<!-- make bench-ansible -->" in benchmarks else [])


def test_each_step_changes_what_its_title_says():
    cluster, seen = Cluster(), {}
    for name, step in STEPS.items():
        before, cluster = cluster, step.change(cluster)
        seen[name] = (cluster != before, len(cluster.hosts))
    assert seen == {
        "first": (False, 5),
        "none": (False, 5),
        "refresh": (False, 5),
        "worker": (True, 6),
        "label": (True, 6),
        "daemon": (True, 6),
        "remove": (True, 5),
    }


FAR = Measured({"first": [100.0], "none": [7.1]}, round_trips={"first": [900, 120, 130, 125], "none": [0, 0]})
NEAR = Measured({"first": [80.0], "none": [4.0]})


def test_the_delay_may_cost_a_quarter_and_two_seconds():
    first, none = distance_table(FAR, NEAR).splitlines()[2:]
    assert first == "| bare hosts to a swarm | 80.0 s | 1.25 | 125 | 900 | at most 1.25 x + 2 s | yes |"
    assert none.endswith("| **no** |")


def test_the_summary_is_about_the_five_hosts_also_when_the_rack_follows():
    local = report(OURS, THEIRS, cores=2, memory=24)
    rack = rack_report(FAR, NEAR, THEIRS, hosts=20, delay=40, cores=2)
    assert summary(local + rack) == summary(local)


def test_a_larger_cluster_grows_by_its_next_host():
    assert Cluster.of(5) == Cluster()
    assert Cluster.of(20).grown().hosts == tuple(f"n{number}" for number in range(1, 22))
