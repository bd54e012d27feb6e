"""Messages about faults: the name of a secret with the URL of a webhook, or a map."""

from typing import Annotated, Any

from pydantic import Field, GetJsonSchemaHandler
from pydantic.json_schema import JsonSchemaValue
from pydantic_core import CoreSchema

from metalswarm.settings.models.inventory_model import Model
from metalswarm.settings.values.fields import Profile
from metalswarm.settings.values.rules import Rules, problem


class NotifyModel(Model):
    """Notifications of a cluster."""

    webhook: Profile = Field(description="name of a secret with the URL that gets the messages")
    heartbeat: Profile | None = Field(
        default=None, description="name of a secret with a URL that the cluster requests every minute"
    )

    @classmethod
    def __get_pydantic_json_schema__(cls, core: CoreSchema, handler: GetJsonSchemaHandler) -> JsonSchemaValue:
        return {"anyOf": [{"type": "string"}, dict(handler.resolve_ref_schema(handler(core)))]}


def _expand(value: Any) -> Any:
    given = {"webhook": value} if isinstance(value, str) else value
    if isinstance(given, dict) and any("://" in str(name) for name in given.values()):
        allowed = "the name of a secret, like ops; `pulumi config set --secret metalswarm:secret-ops` stores the URL"
        raise problem("has a URL, which must stay secret", allowed, shown=False)
    return given


Config, LEVELS = Annotated[NotifyModel, Rules(before=_expand)], ("cluster",)
