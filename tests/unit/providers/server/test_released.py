from google.protobuf.empty_pb2 import Empty
from pulumi.runtime.proto import provider_pb2

from metalswarm.runtime.server.docker_objects import answer_docker_objects

STACK = "urn:pulumi:dev::shop::metalswarm:index:Workloads$"


def refused(request, context):
    raise AssertionError(request.urn)


def test_docker_objects_of_release_4067d1b_count_as_gone() -> None:
    urn = f"{STACK}docker:index/network:Network::blue/app"
    delete, read = (
        answer_docker_objects(f"/pulumirpc.ResourceProvider/{method}", refused) for method in ("Delete", "Read")
    )
    assert delete(provider_pb2.DeleteRequest(urn=urn), None) == Empty()
    assert read(provider_pb2.ReadRequest(urn=urn, id="1"), None).id == ""


def test_other_requests_are_passed_on() -> None:
    seen = []
    delete = answer_docker_objects(
        "/pulumirpc.ResourceProvider/Delete", lambda request, context: seen.append(request.urn)
    )
    for kind in (f"{STACK}pulumi-python:dynamic/metalswarm:DockerStacks::blue", "urn:pulumi:dev::shop::docker:x::web"):
        delete(provider_pb2.DeleteRequest(urn=kind), None)
    assert len(seen) == 2
    assert answer_docker_objects("/pulumirpc.ResourceProvider/Check", refused) is refused
