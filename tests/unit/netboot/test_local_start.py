"""The start of the boot service on a workstation."""

from types import SimpleNamespace

from metalswarm.netboot import boot_host


def test_a_second_caller_waits_until_the_service_serves(tmp_path):
    log, looks = tmp_path / "service.log", []
    log.touch()

    def poll():
        looks.append(None)
        if len(looks) == 3:
            log.write_text("serves eth0")

    service = boot_host._Service()
    service._process = SimpleNamespace(poll=poll)
    service.start(str(tmp_path))
    assert log.read_text() == "serves eth0"
