"""Rules for the values of settings. pydantic applies them to what users write.

Resources use the same classes without pydantic, which is imported only to read settings.
"""

import inspect
import re
from collections.abc import Callable, Iterator, Mapping
from typing import TYPE_CHECKING, Any, ClassVar, Self

if TYPE_CHECKING:
    from pydantic import GetJsonSchemaHandler
    from pydantic.json_schema import JsonSchemaValue
    from pydantic_core import CoreSchema, PydanticCustomError


def problem(what: str, allowed: str, *, shown: bool = True) -> PydanticCustomError:
    """Create the error that a rule raises; `what` continues the value ("is not ...").

    :param shown: False if the value may contain a secret.
    """
    from pydantic_core import PydanticCustomError

    kind = "metalswarm" if shown else "metalswarm_hidden"
    return PydanticCustomError(kind, "{what}; allowed: {allowed}", {"what": what, "allowed": allowed})


class Rewritten:
    """Number that Pulumi has made of another notation.

    :ivar written: the notation in the stack file.
    """

    written: str

    @classmethod
    def of(cls, number: float, written: str) -> Self:
        rewritten = cls(number)  # type: ignore[call-arg]  # each subclass is a number
        rewritten.written = written
        return rewritten


class Converted(Rewritten, int):
    """Whole number, such as 8 for 010 or 1 for 1.0."""


class Shortened(Rewritten, float):
    """Number without its zeros at the end, such as 20.1 for 20.10."""


def as_written(value: Any) -> Any:
    """Return a whole number as text, if the user has written the same.

    :raises PydanticCustomError: Pulumi has changed it.
    """
    if isinstance(value, Converted):
        raise problem(f"is written {value.written}, which Pulumi reads as a number", "the value in quotes", shown=False)
    return str(value) if isinstance(value, int) and not isinstance(value, bool) else value


class Rules:
    """Metadata of a type: `Annotated[str, Rules(check)]`.

    :param after: checks the value after its type, and returns its normal form.
    :param before: converts what the user wrote before its type is checked.
    :param schema: the type's JSON schema, if pydantic cannot know it.
    :param limits: arguments of `pydantic.Field`, like `ge=1`.
    """

    # pydantic then reads the metadata from `__iter__`.
    __is_annotated_types_grouped_metadata__ = True

    def __init__(
        self,
        after: Callable[[Any], Any] | None = None,
        *,
        before: Callable[[Any], Any] | None = None,
        schema: Mapping[str, Any] | None = None,
        **limits: Any,
    ) -> None:
        self._after, self._before, self._schema, self._limits = after, before, schema, limits

    def __iter__(self) -> Iterator[Any]:
        from pydantic import AfterValidator, BeforeValidator, Field, WithJsonSchema

        if self._before:
            yield BeforeValidator(self._before)
        yield from Field(**self._limits).metadata
        if self._after:
            yield AfterValidator(self._after)
        if self._schema:
            yield WithJsonSchema(dict(self._schema))


def matching(pattern: str, what: str, allowed: str) -> Rules:
    """Return the rule that the whole of a text matches a pattern. The other arguments are those of :func:`problem`."""

    def check(value: str) -> str:
        if not re.fullmatch(pattern, value):
            raise problem(what, allowed)
        return value

    return Rules(check)


def describe_keys(schema: JsonSchemaValue, model: type) -> None:
    """Describe a map in the JSON schema by its docstring, and its keys by the `:ivar` lines there and in its bases."""
    for owner in reversed(model.__mro__):
        about, *parts = re.split(r"\s*:ivar (\w+): ", inspect.cleandoc(owner.__doc__ or ""))
        if owner is model and about:
            schema["description"] = " ".join(about.split())
        for name, text in zip(parts[::2], parts[1::2], strict=True):
            schema["properties"][name]["description"] = " ".join(text.split()).removesuffix(".")


class Setting:
    """Base class of a frozen dataclass that is a map in the settings, and also the value that resources get.

    The JSON schema has its descriptions from the docstring.
    """

    __pydantic_config__: ClassVar[Mapping[str, Any]] = {"extra": "forbid"}

    @classmethod
    def __get_pydantic_json_schema__(cls, core: CoreSchema, handler: GetJsonSchemaHandler) -> JsonSchemaValue:
        reference = handler(core)
        describe_keys(handler.resolve_ref_schema(reference), cls)
        return reference
