"""How a kind of register is shared with paired regions."""

from collections.abc import Callable
from dataclasses import dataclass
from typing import Any, NamedTuple


class Comparison(NamedTuple):
    """The name of a kind in the comparison of two regions, and its label for people."""

    name: str
    label: str


class Secrets(NamedTuple):
    """The fields of a value that are sealed for a purpose; `optional` ones may be empty."""

    purpose: str
    required: tuple[str, ...] = ()
    optional: tuple[str, ...] = ()


@dataclass(frozen=True, slots=True, kw_only=True)
class Sharing:
    """What two regions must agree on to share a kind, and what happens to its values on the way.

    Attributes:
        share: A value of `Share`.
        mark: A value without this field is the region's own: it is not sent, and no other region
            can change it. "" if all values are shared.
        wrapped: A field that each region wraps with its own keyring, and erases by its own
            decision. So regions compare only the names of such registers.
        is_missing: Gets a name and its JSON, and returns whether a comparison counts the register
            as absent, so that the other region sends it again.
        admit: Gets the name and the JSON that another region sends, and returns the JSON to store
            or a `Refusal`. It raises `ValueError`, `LookupError` or `TypeError` for a bad value.
    """

    share: str
    compared_as: Comparison | None = None
    mark: str = ""
    secrets: Secrets | None = None
    wrapped: str = ""
    is_missing: Callable[[str, Any], bool] = lambda name, value: False
    admit: Callable[[str, Any], Any] | None = None
