"""Writes of the swarm's labels."""

from metalswarm.docker.api import EngineRefused
from metalswarm.swarm.labels import change_labels
from metalswarm.wait import Run


class Manager:
    def __init__(self, **labels):
        self.version, self.spec = 1, {"Name": "default", "Labels": labels}

    def swarm(self):
        return {"Version": {"Index": self.version}, "Spec": self.spec}

    def swarm_update(self, version, spec):
        if version != self.version:
            raise EngineRefused("refused", status=500, host="n1", tried="POST", seen="update out of sequence")
        self.version, self.spec = version + 1, spec


def test_the_label_of_a_faster_writer_is_kept():
    manager, deadline = Manager(old="1"), Run().deadline(60)

    def overtaken(labels):
        if "theirs" not in labels:
            change_labels(manager, lambda _: {"theirs": "2"}, deadline)
        return {"old": None, "ours": "3"}

    change_labels(manager, overtaken, deadline)
    assert manager.spec == {"Name": "default", "Labels": {"theirs": "2", "ours": "3"}}


def test_nothing_is_written_without_changes():
    manager = Manager(old="1")
    assert change_labels(manager, lambda _: {}, Run().deadline(60)) == {"old": "1"}
    assert manager.version == 1
