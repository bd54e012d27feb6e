from metalswarm.cli.demo.command import shorten

OUTPUT = """\
Previewing update (dev):
 +  pulumi-python:dynamic/metalswarm:SwarmNode n4 create
Resources:
    + 60 to create

Updating (dev):
 +  pulumi-python:dynamic/metalswarm:BootDevice n4 created (1s) n4: is off and declared blank: installing
 +  pulumi-python:dynamic/metalswarm:SwarmNode n4 creating (0s)
 +  pulumi-python:dynamic/metalswarm:SwarmNode n4 created (3s)
 +  pulumi-python:dynamic/metalswarm:SwarmNode n4 created (3s) n4: is worker in the swarm of blue, after 3 s
 +  pulumi-python:dynamic/metalswarm:SwarmNode n5 **creating failed**
 -  pulumi-python:dynamic/metalswarm:SwarmNode n6 deleted (2s)
Outputs:
    clusters: {}

Resources:
    + 60 created

Duration: 48s
"""


def test_the_demo_shows_each_finished_stage_once_and_the_result():
    assert list(shorten(OUTPUT.splitlines(keepends=True))) == [
        "n4: joined the swarm",
        "n6: SwarmNode deleted",
        "Resources:",
        "    + 60 created",
        "Duration: 48s",
    ]


def test_the_end_of_a_destroy_names_only_what_was_deleted():
    result = ["Resources:", "    - 66 deleted", "Duration: 43s"]
    advice = "If you want to remove the stack completely, run `pulumi stack rm dev`."
    assert list(shorten(["Destroying (dev):", *result[:2], "    60 unchanged", result[2], advice])) == result
