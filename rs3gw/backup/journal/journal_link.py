"""What the manifest of a backup on a disk says about the journal that continues it."""

from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Any, Self

from rs3gw.common import json_codec
from rs3gw.storage.disks.blind_periods import Period


@dataclass(frozen=True, slots=True, kw_only=True)
class JournalLink:
    """The defaults stand for a backup up to 6287348a, which no journal continues.

    Attributes:
        after: The backup has all changes up to this position,
        until: and some up to this one.
        copy_count: So many of the `working_disks` have the journal, though not always the same.
        blind_periods: The places that had yet to be searched for unknown files.
    """

    after: int = 0
    until: int = 0
    copy_count: int = 0
    working_disks: list[str] = field(default_factory=list)
    blind_periods: dict[str, Period] = field(default_factory=dict)

    @classmethod
    def of(cls, manifest: Mapping[str, Any]) -> Self:
        return json_codec.decode(cls, manifest.get("journal", {}))

    def as_manifest(self) -> dict[str, Any]:
        return {"journal": json_codec.encode(self)}
