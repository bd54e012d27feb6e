"""UsedConsents: the last resource of the program, which stores the consents that a successful update has used up."""

from typing import Any

import pulumi
from pulumi.dynamic import CheckResult, CreateResult, Resource

from metalswarm.providers.resource import BaseProvider
from metalswarm.runtime.provider.destroying import prepare_destroy
from metalswarm.runtime.provider.process import process


class UsedConsentsProvider(BaseProvider):
    def check(self, olds: dict[str, Any], news: dict[str, Any]) -> CheckResult:
        # With `--target`, the engine may leave out the plan. Such an update uses up nothing.
        return CheckResult({**(olds or {}), **news, **process.consents.at_success(str(news["owner"]))}, [])

    def create(self, props: dict[str, Any]) -> CreateResult:
        return CreateResult(f"{props['owner']}/consents", {"owner": props["owner"]})

    def delete(self, id_: str, props: dict[str, Any]) -> None:
        process.refuse_destroy(str(props["owner"]))
        prepare_destroy(str(props["owner"]))


class UsedConsents(Resource, module="metalswarm", name="UsedConsents"):
    """Inputs: `consents` and `deletions`; see :mod:`metalswarm.stored.consents`."""

    def __init__(self, owner: str, opts: pulumi.ResourceOptions | None = None) -> None:
        super().__init__(UsedConsentsProvider(), "consents", {"owner": owner}, opts)
