"""Finds the destination bucket for the changes of another region's bucket."""

from dataclasses import dataclass

from django.conf import settings

from replication.log import bucket_state
from replication.regions.agreed import lost_changes, mirror_buckets, mirror_terms, pairing_keys
from replication.regions.core.drill_names import DRILL_OWNER, DRILL_PREFIX
from replication.regions.core.mirror_membership import Reason
from replication.regions.core.shares import Share
from replication.regions.gate import s3_rules
from replication.regions.gate.core import bucket_admission
from replication.regions.gate.core.bucket_admission import AdmissionMode, Holder, Refused, Source
from replication.regions.openings import services as openings
from replication.regions.refusals.core import Detail, name_taken_message
from replication.regions.standby import held_changes
from rs3gw.common import clock, database
from rs3gw.storage import selectors
from rs3gw.storage.models import Bucket

_OTHER_ACCOUNTS = (
    "SELECT 1 FROM replication_replicationregion WHERE name = %s AND NOT has_same_accounts"
)


@dataclass(frozen=True, slots=True)
class Admitted:
    """A source whose changes may reach a bucket here.

    Attributes:
        bucket: None if the name is free, so that the batch makes a copy.
        incarnation: What the changes name here.
        is_copy: Whether that bucket is a copy of the source. Any other bucket was here before.
        gives_retention: Whether versions without a retention get the bucket's default.
        extends_retention: Whether versions with a shorter one get it too, because a mirror has
            sent a weaker default that was not approved here.
    """

    source: Source
    way: AdmissionMode
    bucket: Bucket | None
    incarnation: str
    is_copy: bool
    gives_retention: bool
    extends_retention: bool = False

    @property
    def is_of_other_account(self) -> bool:
        """Whether the source's account may write there only because the bucket was opened."""
        return self.way in (AdmissionMode.OPENED, AdmissionMode.BY_POLICY)

    @property
    def is_adopted(self) -> bool:
        """Whether a mirror has taken in the bucket here as the source's copy."""
        is_fed = self.source.is_mirrored and self.way is AdmissionMode.OWN_BUCKET
        return is_fed and any(
            self.bucket and mirror_buckets.stored_reason(mirror, self.bucket) is Reason.ADOPTED
            for mirror in mirror_terms.active_mirrors()
        )


def admit_source(region: str, source: Source, first: Source | None = None) -> Admitted | Refused:
    """Decide about the changes that a paired region sends for one of its buckets.

    Args:
        first: A bucket that the same batch has admitted before, and that gets the name if it is
            free.
    """
    bucket = selectors.find_bucket(source.name)
    is_known = bucket is not None and str(bucket.incarnation) == source.incarnation
    if not is_known and (known := selectors.find_exact_incarnation(source.incarnation)):
        is_known = known.create_seq > 0
        is_same = bucket_state.base_name(known) == source.name and known.owner == source.account
        if is_known and not is_same:
            return Refused("the source bucket is known there by another name or owner")
    has_same_accounts = _has_same_account(region, source)
    holder, holder_incarnation = None, ""
    if bucket is not None:
        holder = _describe_existing_bucket(
            bucket, region, source.account, has_same_accounts=has_same_accounts
        )
        holder_incarnation = str(bucket.incarnation)
    elif first is not None:
        holder, holder_incarnation = Holder.copy_of(first), first.incarnation
    way = bucket_admission.admit_bucket(
        source, holder, sender=region, has_same_accounts=has_same_accounts, is_known=is_known
    )
    if source.is_mirrored and bucket is not None and _is_name_taken(region, bucket, way):
        return Refused(name_taken_message(source.name), Detail.NAME_TAKEN)
    if isinstance(way, Refused):
        return way
    if holder is None and not is_known and _may_lose_name_conflict(source):
        return Refused(f"{source.account} must create the bucket {source.name} there first")
    homes = {source.home_region} if holder is None else holder.home_regions
    is_copy = way is AdmissionMode.SAME_BUCKET and (
        settings.RS3GW_REGION not in homes or _has_come_back(region, bucket)
    )
    incarnation = source.incarnation if way is AdmissionMode.SAME_BUCKET else holder_incarnation
    gives_retention = way is not AdmissionMode.SAME_BUCKET or (
        is_copy and _has_local_default_retention(bucket)
    )
    extends = bucket is not None and held_changes.keeps_default_retention(bucket)
    return Admitted(source, way, bucket, incarnation, is_copy, gives_retention or extends, extends)


def _has_come_back(region: str, bucket: Bucket | None) -> bool:
    """Return whether a bucket made in this region's name is a copy of the main region's."""
    mirror = mirror_terms.active_mirror_with(region)
    if mirror is None or bucket is None or mirror_terms.roles(mirror).is_main:
        return False
    is_inherited = mirror_buckets.stored_reason(mirror, bucket) is Reason.INHERITED
    return is_inherited and mirror.covers(bucket.name)


def _is_name_taken(region: str, holder: Bucket, way: AdmissionMode | Refused) -> bool:
    """Return whether the bucket that has the name of a mirror's bucket is unrelated to it."""
    mirror = mirror_terms.active_mirror_with(region)
    if way is AdmissionMode.SAME_BUCKET:
        return bool(
            mirror and mirror_buckets.is_third_region_copy(mirror, holder.region, holder.name)
        )
    if way is not AdmissionMode.OWN_BUCKET:
        return True
    return mirror is None or not mirror_terms.includes_bucket(mirror, holder)


def find_destination(region: str, name: str, incarnation: str, account: str) -> Bucket | None:
    """Return the bucket here into which a region's changes for a name and incarnation go.

    Args:
        account: The owner of the bucket there. The result is None if its changes are refused.
    """
    source = Source(name=name, incarnation=incarnation, account=account, home_region=region)
    decision = admit_source(region, source)
    return decision.bucket if isinstance(decision, Admitted) else None


def accepts_object_acl(bucket: Bucket, account: str) -> bool:
    """Return whether every access list of an account's objects is applied in a bucket here."""
    if account != bucket.owner:
        return False
    is_own = bucket.region == settings.RS3GW_REGION
    return not (is_own and s3_rules.current_rules().blocks_public_acls(bucket))


def _has_local_default_retention(copy: Bucket | None) -> bool:
    """Return whether a copy has a default retention that was set here, not by its source."""
    if copy is None or not copy.versioning:
        return False
    if not s3_rules.current_rules().default_retention(copy, clock.utcnow()):
        return False
    last = held_changes.setting_write(copy, "object_lock")
    return last is not None and lost_changes.was_made_here(last.stamp)


def _may_lose_name_conflict(source: Source) -> bool:
    """Return whether a new bucket could be hidden, although its name is free.

    A copy that returns has the creation time of its original here. If another account had the name
    at that time, the two count as created at once, and the later one is renamed.
    """
    own = settings.RS3GW_REGION
    deleted = Bucket.objects.filter(name=source.name, region=own).exclude(owner=source.account)
    return source.home_region == own and deleted.exists()


def _has_same_account(region: str, source: Source) -> bool:
    """Return whether the owner of a region's bucket is the account of that name here."""
    if database.fetch_one(_OTHER_ACCOUNTS, (region,)) is None:
        return True
    is_drill = source.account == DRILL_OWNER and source.name.startswith(DRILL_PREFIX)
    return is_drill and Share.FAILOVER in pairing_keys.agreed_shares(region)


def _describe_existing_bucket(
    bucket: Bucket, region: str, account: str, *, has_same_accounts: bool
) -> Holder:
    generations = bucket_state.generations(bucket)
    undeleted = [one for one in generations if one.delete_hlc is None] or [bucket]
    is_own = bucket.owner == account
    # This runs for each batch, and most are for a bucket of the same account.
    needs_opening = not (is_own and has_same_accounts)
    return Holder(
        owner=bucket.owner,
        incarnations=frozenset(str(one.incarnation) for one in generations),
        home_regions=frozenset(one.region for one in undeleted),
        is_opened=needs_opening and openings.is_open(region, account, bucket),
        is_opened_by_policy=not is_own and s3_rules.current_rules().is_opened_to(bucket, account),
    )
