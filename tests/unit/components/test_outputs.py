from metalswarm.components.internal.outputs import fleet_outputs
from tests.unit.small_fleet import document, small_fleet


def test_what_the_stack_exports_is_one_line_a_cluster(tmp_path, fleet) -> None:
    assert fleet_outputs(fleet) == {"blue": "tcp://10.0.0.1:2475"}
    wanted = document()
    wanted["clusters"]["blue"]["managers"] = ["n1", "n2", "n5"]
    wanted["pools"]["core"]["hosts"] = ["n1", "n2", "n5"]
    three = small_fleet(tmp_path, wanted, n2={"address": "fd00::1"})
    assert fleet_outputs(three) == {"blue": "tcp://10.0.0.1:2475 tcp://[fd00::1]:2475 tcp://10.0.0.5:2475"}


def test_the_port_of_a_kept_engine_is_not_promised(tmp_path) -> None:
    wanted = document()
    wanted["pools"]["core"] |= {"engine": "keep", "generation": 0}
    assert fleet_outputs(small_fleet(tmp_path, wanted)) == {"blue": ""}
