"""Mirrors, by the other region. `origin` names that region where this one keeps the copy."""

from django.conf import settings

from replication.log.errors import ControlError
from replication.regions.core.mirror_agreement import WRITES_MAIN, Terms
from replication.regions.mirrors import core, mirror_states, mirror_steps
from rs3gw.config.core.document import BadField, Fields, SectionSchema
from rs3gw.config.core.plan import Change
from rs3gw.config.sections.section import Section, sorted_names


def _terms_from_fields(fields: Fields) -> Terms:
    return core.make_terms(fields["include"], fields["exclude"], fields["writes"])


def _validate_fields(region: str, fields: Fields) -> Fields:
    own = settings.RS3GW_REGION
    if fields["origin"] not in ("", own, region):
        raise BadField(f"origin is {region} to keep its copy here; else leave it out", "origin")
    checked = {**fields, **sorted_names(fields, "include", "exclude")}
    _terms_from_fields(checked)
    return {**checked, "origin": region if fields["origin"] == region else ""}


def _read() -> dict[str, Fields]:
    """Return the terms that this region's admins have asked for or accepted."""
    found: dict[str, Fields] = {}
    for region, state in mirror_states.read_all().items():
        offer, mirror = state.open_offer, state.mirror
        if offer and offer.origin != region:
            found[region] = _fields_of(offer.terms, origin="")
        elif mirror:
            found[region] = _fields_of(mirror, origin=region if mirror.origin == region else "")
    return found


def _fields_of(terms: Terms, *, origin: str) -> Fields:
    patterns = {"include": list(terms.include), "exclude": list(terms.exclude)}
    return {"origin": origin, **patterns, "writes": terms.writes}


def _save(change: Change, author: str) -> None:
    region, terms = change.name, _terms_from_fields(change.after)
    is_narrower = change.before and not core.may_widen_terms(
        _terms_from_fields(change.before), terms
    )
    if change.after["origin"] != region or is_narrower:
        mirror_steps.offer(region, terms, author=author)
        return
    offer = mirror_steps.fetch_offer(region)
    if offer is None or offer.terms != terms:
        raise ControlError(
            f"{region} has not offered a mirror with these terms. Apply its configuration first, "
            f"or compare them with `rs3gw mirror show {region}`."
        )
    mirror_steps.accept(region, offer_id=offer.offer_id, author=author)


MIRRORS = Section(
    kind=SectionSchema(
        section="mirrors",
        noun="mirror",
        defaults={"origin": "", "include": [], "exclude": [], "writes": WRITES_MAIN},
        fixed=frozenset({"origin"}),
        check=_validate_fields,
    ),
    permission="replication.change_replicationregion",
    read=_read,
    save=_save,
    remove=lambda region, author: mirror_steps.end(region, author=author),
)
