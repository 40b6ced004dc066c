"""The registers that define remote regions, rules and pairings, as they are stored.

Those that were stored before 1901a5e7 have fewer fields.
"""

from typing import Any, Required, TypedDict


class RegionValue(TypedDict, total=False):
    endpoints: Required[list[str]]
    kind: str
    label: str
    priority: int
    is_enabled: bool
    pause: dict[str, Any]
    created_ms: int
    # Of a region of rs3gw nodes.
    pairing_key: str
    has_same_accounts: bool
    # Of an S3 endpoint.
    credentials: str
    signing_region: str
    addressing: str
    creates_buckets: bool


class RuleValue(TypedDict, total=False):
    """It also has the rule's options, which `Rule.from_json` reads."""

    bucket: Required[str]
    region: Required[str]
    region_home: str
    saved_in: str
    owner: str
    owner_since_ms: int
    is_mirror: bool
    is_bucket_copied: bool
    since_hlc: int
    selects_since_ms: int
    places_since_ms: int
    past: dict[str, Any]
    created_ms: int
    revision: int
    left: str


class SharedValue(TypedDict, total=False):
    """A `RegionValue` or `RuleValue` of a paired region, unless that has stopped sharing it."""

    is_withdrawn: bool
    created_ms: int


class PartnerValue(TypedDict, total=False):
    """What a region offers to share, and since when; `parse_shares` reads it."""

    shares: dict[str, int] | list[str]


class PairingValue(PartnerValue, total=False):
    next_key: str
    next_from_ms: int
