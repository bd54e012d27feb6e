"""Lists of servers in JSON and YAML: instackenv, MAAS, NetBox, k0sctl and others."""

from collections.abc import Mapping, Sequence
from typing import Any

from metalswarm.commands.importers.ansible import is_ansible, read_groups
from metalswarm.commands.importers.columns import Field, Named, field_of
from metalswarm.commands.importers.rows import Row, ServerList, flatten, ip_in
from metalswarm.errors import InputError

# Paths of the list, and a key of its entries or of the document that tells the program.
_PLACES = ("nodes", "spec.hosts", "hosts", "machines", "servers", "devices", "results", "items", "")
_METAL3, _TINKERBELL = "BareMetalHost", "Hardware"
_KINDS = {
    "pm_addr": "a list of nodes for OpenStack",
    "system_id": "a list of machines from MAAS",
    "device_type": "a list of devices from NetBox",
}

_NAMESPACE = "metadata.namespace"
# Titles that the other lists have.
_TITLES = {
    "spec.interfaces.dhcp.hostname": "hostname",
    "spec.interfaces.dhcp.ip.address": "ip",
    "spec.interfaces.dhcp.mac": "mac",
}
_BMC_TITLES = {
    "spec.connection.host": "bmc_address",
    "spec.connection.providerOptions.redfish.port": "redfish_port",
    "spec.connection.providerOptions.redfish.systemName": "redfish_system",
}
_IPMI_PORTS = ("spec.connection.providerOptions.ipmitool.port", "spec.connection.port")


def read_documents(documents: Sequence[Any], file: str, named: Named | None = None) -> ServerList:
    """Read the documents of a YAML file: one list, or a resource of Metal3 or Tinkerbell for each server.

    :raises InputError: they are neither.
    """
    kinds = [str(data.get("kind")) if isinstance(data, Mapping) else "list" for data in documents]
    if _METAL3 in kinds:
        numbered = enumerate(zip(kinds, documents, strict=True), 1)
        rows = tuple(Row(f"document {at}", flatten(data)) for at, (kind, data) in numbered if kind == _METAL3)
        others = ", ".join(sorted({*kinds} - {_METAL3}))
        return ServerList("resources of Metal3", rows, notes=(f"left out: documents of kind {others}",) * bool(others))
    if found := _tinkerbell({f"document {at}": data for at, data in enumerate(documents, 1)}):
        return found
    # The other documents of k0sctl configure Kubernetes.
    documents = [data for data in documents if _is_k0sctl(data)] or documents
    if len(documents) > 1:
        allowed = f"one, or resources of kind {_METAL3} or {_TINKERBELL}"
        raise InputError([f"{file}: has {len(documents)} YAML documents; allowed: {allowed}"])
    return read_document(documents[0], file, named)


def _tinkerbell(documents: Mapping[str, Any]) -> ServerList | None:
    """Read resources by their place; None without a `Hardware`."""
    resources = {place: data for place, data in documents.items() if isinstance(data, Mapping) and "apiVersion" in data}
    if not (rows := hardware_rows(resources)):
        return None
    others = ", ".join(sorted({str(data.get("kind")) for data in resources.values()} - {_TINKERBELL, "Machine"}))
    notes = [f"left out: documents of kind {others}"] if others else []
    if any("redfish_system" in row.values for row in rows):
        notes.append(
            "`systemName` is used as `bmc.system`; correct it if the system's Redfish Id differs from its name"
        )
    return ServerList("resources of Tinkerbell", rows, notes=tuple(notes))


def _is_k0sctl(data: Any) -> bool:
    return isinstance(data, Mapping) and str(data.get("apiVersion", "")).startswith("k0sctl")


def _with_hostname(row: Row) -> Row:
    """Name a host of k0sctl after the DNS name that SSH connects to, unless it has a `hostname`."""
    values = {title.replace("openSSH.", "ssh."): texts for title, texts in row.values.items()}
    names = [text for text in values.get("ssh.address", ()) if not ip_in(text)]
    return Row(row.place, {"hostname": (names[0],), **values} if names else values)


def read_document(data: Any, file: str, named: Named | None = None) -> ServerList:
    """Read the list of servers in a document.

    :param file: its name, for messages.
    :raises InputError: it has none.
    """
    if is_ansible(data):
        return read_groups(data, file)
    if isinstance(data, Mapping) and isinstance(data.get("hosts"), Mapping):
        raise InputError(
            [f"{file}: is an inventory of Metalswarm; allowed: a list of another program"],
            next_step=f"`metalswarm init --inventory {file}`",
        )
    # `kubectl get` prints several resources as `items`.
    items = data.get("items") if isinstance(data, Mapping) else None
    listed = {f"items[{at}]": item for at, item in enumerate(items)} if isinstance(items, list) else {"document": data}
    if resources := _tinkerbell(listed):
        return resources
    for place in _PLACES:
        found = data
        for key in filter(None, place.split(".")):
            found = found.get(key) if isinstance(found, Mapping) else None
        if isinstance(found, list) and found and all(isinstance(entry, Mapping) for entry in found):
            rows = [Row(f"{place}[{number}]", flatten(entry)) for number, entry in enumerate(found)]
            kind = next((kind for key, kind in _KINDS.items() if any(key in entry for entry in found)), "")
            if _is_k0sctl(data):
                kind, rows = "a configuration of k0sctl", [_with_hostname(row) for row in rows]
            return ServerList(kind or "a list of servers", tuple(rows), notes=_other_pages(data, len(found)))
        if isinstance(found, Mapping) and (by_name := _by_name(found, named)):
            return ServerList("a map of servers", by_name)
    raise InputError(
        [f"{file}: has no list of servers; allowed: a list of maps, at the top or below {', '.join(_PLACES[:-1])}"]
    )


def _by_name(found: Mapping[Any, Any], named: Named | None) -> tuple[Row, ...]:
    """Return the servers of a map with their names as keys; nothing for another map."""
    if not all(isinstance(entry, Mapping) for entry in found.values()):
        return ()
    rows = tuple(Row(str(name), flatten({"name": name, **entry})) for name, entry in found.items())
    titles = {title for row in rows for title in row.values}
    return rows if {field_of(title, named) for title in titles} & {Field.ADDRESS, Field.BMC, Field.MAC} else ()


def _other_pages(data: Any, count: int) -> tuple[str, ...]:
    """Return a note if the document is one page of an API's answer."""
    total = data.get("count") if isinstance(data, Mapping) else None
    if not isinstance(total, int) or total <= count:
        return ()
    return (f"the file has only {count} of {total} entries; export the other pages, and import each of them",)


def hardware_rows(resources: Mapping[str, Mapping[str, Any]]) -> tuple[Row, ...]:
    """Return a row for each `Hardware`.

    :param resources: of all kinds, by their place in the file.
    """
    flat = {place: flatten(data) for place, data in resources.items()}
    bmcs = {(one.get(_NAMESPACE), one.get("metadata.name")): one for one in flat.values() if _is(one, "Machine")}
    rows = []
    for place, one in flat.items():
        if _is(one, "Hardware"):
            values = {_TITLES.get(title, title): texts for title, texts in one.items()}
            if name := values.pop("metadata.name", ()):
                values.setdefault("hostname", name)
            wanted = one.get("spec.bmcRef.name", ())
            named = {space: machine for (space, own), machine in bmcs.items() if own == wanted}
            bmc = named.get(one.get(_NAMESPACE), {})
            # A resource without a namespace gets one when it is applied.
            if len(named) == 1 and None in (*named, one.get(_NAMESPACE)):
                (bmc,) = named.values()
            values |= {title: bmc[key] for key, title in _BMC_TITLES.items() if key in bmc}
            port = next((bmc[key] for key in _IPMI_PORTS if bmc.get(key, ("0",)) != ("0",)), ())
            if port and not {"redfish_port", "redfish_system"} & values.keys():
                values["bmc_port"] = port
            rows.append(Row(place, values))
    return tuple(rows)


def _is(resource: Mapping[str, tuple[str, ...]], kind: str) -> bool:
    return resource.get("kind") == (kind,)
