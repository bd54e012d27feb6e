"""Calls to many hosts."""

import threading

import pytest

from metalswarm.parallel import in_background, in_parallel

PATIENCE = 60


def test_results_keep_the_order_of_the_hosts_whoever_answers_first() -> None:
    answered = threading.Event()

    def ask(host: str) -> bool:
        if host == "fast":
            answered.set()
        return answered.wait(PATIENCE)

    assert list(in_parallel(ask, ["slow", "fast"]).items()) == [("slow", True), ("fast", True)]


def test_as_many_hosts_are_called_together_as_the_limit_allows() -> None:
    together = threading.Barrier(3, timeout=PATIENCE)

    def ask(host: int) -> int:
        together.wait()
        return threading.get_ident()

    assert len(set(in_parallel(ask, range(30), limit=3).values())) == 3


def test_no_hosts_give_no_results() -> None:
    with in_background(str, []) as calls:
        assert calls == in_parallel(str, []) == {}


def test_the_error_of_the_first_failing_host_is_raised() -> None:
    with pytest.raises(ValueError, match="n2"):
        in_parallel(int, ["1", "n2", "n3"])


def test_ctrl_c_drops_waiting_calls_and_lets_running_ones_end() -> None:
    begun, dropped, ended = threading.Event(), threading.Event(), []

    def ask(host: str) -> None:
        begun.set()
        dropped.wait(PATIENCE)
        ended.append(host)

    def interrupt() -> None:
        with in_background(ask, ["n1", "n2"], limit=1) as calls:
            calls["n2"].add_done_callback(lambda call: dropped.set())
            begun.wait(PATIENCE)
            raise KeyboardInterrupt

    with pytest.raises(KeyboardInterrupt):
        interrupt()
    assert ended == ["n1"]
