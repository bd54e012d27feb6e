from metalswarm.grouping import grouped


def test_keys_and_values_keep_their_order() -> None:
    assert [*grouped([("b", 2), ("a", 3), ("b", 1), ("b", 2)]).items()] == [("b", [2, 1, 2]), ("a", [3])]
