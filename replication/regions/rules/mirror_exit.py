"""Takes a bucket out of a mirror and saves a rule for it, in one step."""

from dataclasses import dataclass
from typing import Any

from replication.core.rules import ExistingCopies, OnDeselect, Rule
from replication.log.errors import ControlError
from replication.models import BucketReplicationConfig, ReplicationRegion
from replication.regions.agreed import mirror_terms
from replication.regions.core.mirror_rule_checks import is_made_by_mirror
from replication.regions.rules import rule_writes
from rs3gw.common.errors import Rs3gwError
from rs3gw.common.slots import Slot
from rs3gw.storage import selectors

# The one that changes a mirror's terms; operators and members lack it.
PERMISSION = "replication.change_replicationregion"
ADMINS_ONLY = "Only an admin can take a bucket out of a mirror. Ask one."
# Takes a region, a bucket and the author. Returns a warning if that region has yet to hear of it.
release_bucket: Slot[[str, str, str], str] = Slot()


@dataclass(frozen=True, slots=True, kw_only=True)
class ExitOffer:
    """What it means to take a bucket out of its mirror with a region.

    Attributes:
        mirror_rule: The rule by which the mirror copies it; None until the mirror has made one.
        obstacle: Why it cannot be done here and now; "" if it can.
    """

    bucket: str
    region: str
    mirror_rule: BucketReplicationConfig | None
    costs: list[str]
    obstacle: str

    @property
    def consent(self) -> str:
        """What a form sends to accept this offer, and none for another bucket or region."""
        return f"{self.bucket}@{self.region}"


def find_offer(bucket: str, region: str) -> ExitOffer | None:
    """Return None unless a mirror with the region has the bucket."""
    mirror = mirror_terms.active_mirror_with(region)
    row = selectors.find_bucket(bucket) if mirror else None
    if mirror is None or row is None or not mirror_terms.includes_bucket(mirror, row):
        return None
    rules = BucketReplicationConfig.in_effect.filter(bucket=bucket, region__name=region)
    its_rule = rules.filter(is_mirror=True).select_related("region").first()
    return ExitOffer(
        bucket=bucket,
        region=region,
        mirror_rule=its_rule,
        costs=_costs(mirror, bucket, its_rule.to_rule() if its_rule else None),
        obstacle=_obstacle(mirror),
    )


def _costs(mirror: mirror_terms.Mirror, bucket: str, its_rule: Rule | None) -> list[str]:
    region = mirror.region
    costs = [
        f"After a fail-over, {region} lacks the objects of {bucket} that the rules leave out. "
        "If a rule changes keys or bytes, the bucket does not fail over at all.",
        f"What {region} already has stays there, with its locks. Copies that no rule selects "
        "get no more changes or deletes.",
        f"The copy in {region} takes writes, which are not copied back. It no longer gets all "
        "of the bucket's settings, and later deletes cannot be undone there.",
        f"To put the bucket back, {mirror.origin} must offer that, and the other region accept it.",
    ]
    if its_rule and not is_made_by_mirror(its_rule):
        costs.append(
            f"The rule {its_rule.name}, which the mirror took over, stays and copies the whole "
            "bucket until you change or delete it."
        )
    return costs


def _obstacle(mirror: mirror_terms.Mirror) -> str:
    roles = mirror_terms.roles(mirror)
    if roles.is_moving or roles.next_main:
        return "A fail-over is under way. Take the bucket out of the mirror when it has ended."
    if not roles.is_main:
        return f"This region is the standby. Make the rule in the main region, {roles.main}."
    return ""


def validate_rule(
    *, leave_mirror: bool, name: str, bucket: str, region: ReplicationRegion, **options: Any
) -> Rule:
    """Return a rule as it would be saved, or raise `ControlError`."""
    offer = find_offer(bucket, region.name) if leave_mirror else None
    if offer and offer.obstacle:
        raise ControlError(offer.obstacle)
    its_rule = offer.mirror_rule.to_rule() if offer and offer.mirror_rule else None
    if its_rule and its_rule.name == name:
        raise ControlError(f"{name} is the mirror's own rule. Add a new rule for {bucket}.")
    replaced = [its_rule.name] if its_rule and is_made_by_mirror(its_rule) else []
    return rule_writes.validate_rule(
        name=name, bucket=bucket, region=region, replaced=replaced, **options
    )[0]


def save_rule(
    *,
    leave_mirror: bool,
    author: str,
    copies_existing: bool | None = None,
    left: OnDeselect | None = None,
    existing_copies: ExistingCopies | None = None,
    earlier_deletes: int | None = None,
    **fields: Any,
) -> tuple[BucketReplicationConfig, list[str]]:
    """Save a rule; return it, and what its author must know about the mirror.

    Args:
        leave_mirror: Whether to take the bucket out of a mirror with the rule's region, if it is
            in one. The caller checks `PERMISSION`. An invalid rule leaves the mirror as it is.
        fields: As for `rule_writes.save_rule`.
    """
    how: dict[str, Any] = {
        "copies_existing": copies_existing,
        "existing_copies": existing_copies,
        "earlier_deletes": earlier_deletes,
        "author": author,
    }
    offer = find_offer(fields["bucket"], fields["region"].name) if leave_mirror else None
    if offer is None:
        return rule_writes.save_rule(left=left, **how, **fields), []
    wanted = validate_rule(leave_mirror=True, **fields)
    rule_writes.negotiate_with_region(wanted, fields["region"], sends_offer=False)
    untold = release_bucket(offer.region, offer.bucket, author)
    done = f"The bucket {offer.bucket} is no longer part of the mirror with {offer.region}."
    try:
        # The offer promises that the mirror's copies stay.
        saved = rule_writes.save_rule(left=OnDeselect.KEEP, **how, **fields)
    except Rs3gwError as error:
        raise ControlError(f"{done} But the rule was not saved: {error.message}") from error
    return saved, [" ".join([done, *offer.costs[:2], untold]).strip()]
