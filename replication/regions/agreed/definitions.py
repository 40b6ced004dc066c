"""The kinds of registers that define remote regions, rules and pairings.

`applied_registers` completes them. Those that a paired region shares are stored under its name.
"""

from replication.core.register_merging import ByField
from replication.core.rule_options import LATER_OPTIONS, OPTION_NAMES
from replication.log.registers import Kind
from replication.regions.core.definition_values import (
    PairingValue,
    PartnerValue,
    RegionValue,
    RuleValue,
    SharedValue,
)
from replication.regions.core.shares import (
    REGION_SCOPE,
    RULE_SCOPE,
    SHARED_SCOPE,
    Share,
    register_name,
)

_S3_ACCESS = ("credentials", "signing_region", "addressing", "creates_buckets")
# These fields are merged apart from the rest of a rule. A node merges each field that it does not
# know by itself, and all nodes must merge alike, so later fields stay apart for good.
_APART = {"is_enabled", "selects_since_ms", "past", *LATER_OPTIONS}
_MERGE = ByField(
    together={
        "state": ("is_enabled", "pause"),
        "access": ("kind", "pairing_key", *_S3_ACCESS),
        # A mix of two edits would be a rule that nobody has checked.
        "rule": {*OPTION_NAMES, *RuleValue.__annotations__} - _APART,
    }
)
REGIONS = Kind(REGION_SCOPE, RegionValue, merge=_MERGE)
RULES = Kind(RULE_SCOPE, RuleValue, merge=_MERGE)
SHARED = Kind(SHARED_SCOPE, SharedValue, has_parts=True, merge=_MERGE)
PAIRINGS = Kind("pairing", PairingValue)
PARTNERS = Kind("partner", PartnerValue)
_SHARED_REGIONS = Kind(SHARED_SCOPE, RegionValue, has_parts=True, merge=_MERGE)
_SHARED_RULES = Kind(SHARED_SCOPE, RuleValue, has_parts=True, merge=_MERGE)


def region_register(name: str, home: str) -> tuple[Kind[RegionValue], str]:
    """Return kind and name of a region's register; `home` is "" for this region."""
    kind = _SHARED_REGIONS.within(home) if home else REGIONS
    return kind, register_name(Share.REGIONS, name, home)


def rule_register(name: str, home: str) -> tuple[Kind[RuleValue], str]:
    """Return kind and name of a rule's register; `home` is "" for this region."""
    kind = _SHARED_RULES.within(home) if home else RULES
    return kind, register_name(Share.RULES, name, home)


def read_region(name: str, home: str) -> RegionValue | None:
    kind, register = region_register(name, home)
    return kind.read(register)


def read_rule(name: str, home: str) -> RuleValue | None:
    kind, register = rule_register(name, home)
    return kind.read(register)
