"""A census from a line of text."""

from metalswarm.volumes.stock.census_spec import Census, Copy, Marker, Stock


def census_of(text: str, *, in_swarm: bool = False) -> Census:
    """Read a word for each of n1, n2 and so on, about the volume `data`.

    A word is `absent`, `silent`, `remote`, or copies joined by `+`. A copy is `data`, `empty` or the name of its
    directory, with a letter for each ID of its lineage after a colon.
    """
    stocks, silent = {}, {}
    for at, word in enumerate(text.split(), 1):
        host, copies = f"n{at}", []
        if word == "silent":
            silent[host] = "unreachable"
            continue
        for each in () if word in ("absent", "remote") else word.split("+"):
            name, _, lineage = each.partition(":")
            directory = "_data" if name in ("data", "empty") else name
            copies.append(Copy(host, "data", directory, name != "empty", Marker(tuple(lineage)) if lineage else None))
        stocks[host] = Stock(tuple(copies), frozenset(["data"] if word == "remote" else []), in_swarm=in_swarm)
    return Census(stocks, silent)
