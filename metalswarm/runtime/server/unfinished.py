"""Failed operations that the engine must remember.

After a failed create, the engine forgets the resource. If the user then reverts the change, a half-finished operation
would stay on the host. So the server reports the resource as created but not initialised (`ErrorResourceInitFailed`).
The next run then updates or deletes it, even if its inputs are unchanged.
"""

from collections.abc import Sequence
from typing import Any

from google.protobuf.any_pb2 import Any as Packed
from google.protobuf.struct_pb2 import Struct
from pulumi.runtime.proto import provider_pb2, status_pb2

from metalswarm.cluster.diff import BEGUN


class Unfinished(Exception):
    """An error during a create or update that may have changed something already.

    :ivar id_: id of the resource.
    :ivar outputs: added to those that the state has.
    """

    def __init__(self, text: str, *, id_: str, outputs: dict[str, Any] | None = None) -> None:
        super().__init__(text)
        self.id_, self.outputs = id_, outputs or {}

    @property
    def cause(self) -> Exception:
        """The original error."""
        return self.__cause__ if isinstance(self.__cause__, Exception) else self


def trailer(code: int, reason: str, id_: str, known: Struct) -> Sequence[tuple[str, bytes]]:
    """Return the trailing metadata that makes the engine keep the resource and update it in the next run.

    :param code: the answer's status code, as a number.
    :param reason: message for the user.
    :param known: old outputs for an update, inputs for a create.
    """
    outputs = Struct()
    outputs.CopyFrom(known)
    outputs.fields.pop("hold", None)
    outputs[BEGUN] = True
    detail = Packed()
    detail.Pack(provider_pb2.ErrorResourceInitFailed(id=id_, properties=outputs, reasons=[reason]))
    status = status_pb2.Status(code=code, message=reason, details=[detail])
    return (("grpc-status-details-bin", status.SerializeToString()),)


def known_of(request: Any) -> Struct:
    """Return the old outputs in an update request, or the inputs in a create request."""
    return request.olds if hasattr(request, "olds") else request.properties
