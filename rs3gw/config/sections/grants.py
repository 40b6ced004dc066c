"""Grants, each named `REGION/ACCOUNT`."""

from replication.regions.agreed import grant_rows
from replication.regions.grants import services
from rs3gw.config.core.document import Fields, SectionSchema
from rs3gw.config.core.plan import Change
from rs3gw.config.sections.section import Section, sorted_names
from rs3gw.s3.accounts.core.checks import user_id_problem


def _validate_fields(name: str, fields: Fields) -> Fields:
    region, _, account = name.partition("/")
    if not region or user_id_problem(account):
        raise ValueError("the name must be REGION/ACCOUNT")
    return {"buckets": services.validate_grant(account=account, **sorted_names(fields, "buckets"))}


def _save(change: Change, author: str) -> None:
    region, _, account = change.name.partition("/")
    services.grant(account=account, region=region, buckets=change.after["buckets"], author=author)


def _remove(name: str, author: str) -> None:
    region, _, account = name.partition("/")
    # The section `rules` says which rules are on.
    services.revoke(account=account, region=region, keeps_rules=True, author=author)


GRANTS = Section(
    kind=SectionSchema(
        section="grants", noun="grant", defaults={"buckets": []}, check=_validate_fields
    ),
    permission="replication.change_replicationgrant",
    read=lambda: {str(grant): {"buckets": grant.buckets} for grant in grant_rows.grants()},
    save=_save,
    remove=_remove,
)
