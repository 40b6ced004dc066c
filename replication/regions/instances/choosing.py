"""Carries out a person's choice between the instances of a region. No choice deletes a copy."""

import secrets
from dataclasses import dataclass, replace

from django.conf import settings

from replication.log.errors import ControlError
from replication.regions.agreed import known_instances, mirror_terms, own_people, pairing_keys
from replication.regions.connections import pairing
from replication.regions.copying import job_scheduler
from replication.regions.core.instance_lines import Card, Refused
from replication.regions.instances import instance_reports
from replication.regions.mirrors import mirror_steps, region_catch_up
from rs3gw.common import clock, node_confirmation
from rs3gw.people import current_login


@dataclass(frozen=True, slots=True)
class InstanceChoice:
    """What is left to do after a choice."""

    next_step: str
    command: str = ""


def choose(region: str, instance: str, *, author: str) -> InstanceChoice:
    """Go on with one instance of a region; raises `ControlError` for an unknown one."""
    node_confirmation.require_confirmed()
    known = {o.instance: o for o in instance_reports.report().instances if o.region == region}
    if instance not in known:
        raise ControlError(f"{region} has no instance {instance}. `rs3gw instances` lists them.")
    if region == settings.RS3GW_REGION:
        if not known[instance].effect:
            raise ControlError(
                "There is nothing to choose here. Choose in the region that has met both copies."
            )
        return _keep_own(author)
    followed = known_instances.followed(region)
    if instance == followed.instance:
        _give_up_doubted(region, author)
        return InstanceChoice(
            f"Stop the other copy of {region}, once you have what you need of it."
        )
    own_people.require_for_origin("choose another instance of", region)
    chosen, address = known_instances.refused(region)[instance], known[followed.instance].address
    card = Card(instance=followed.instance, begun_ms=followed.begun_ms, address=address)
    given_up = Refused(card=card, met_ms=clock.now_ms(), is_given_up=True)
    if chosen.is_unpaired:
        return _invite_again(region, given_up, author)
    known_instances.save_refused(region, followed.instance, given_up, author)
    known_instances.follow(region, chosen.card, choice=secrets.token_hex(8), author=author)
    _give_up_doubted(region, author)
    # What this region has sent so far went to the other instance.
    job_scheduler.start_resync(region, author=author)
    mirror = mirror_terms.active_mirror_with(region)
    if mirror and not mirror_terms.roles(mirror).is_main:
        return InstanceChoice(
            f"Stop the other copy of {region}. Within a minute the chosen one offers to take what "
            "the other has written and deleted. To agree, run there:",
            f"rs3gw instances choose {region} {instance}",
        )
    return InstanceChoice(f"Stop the other copy of {region}. The chosen one gets what it lacks.")


def _keep_own(author: str) -> InstanceChoice:
    for mirror in instance_reports.mirrors_ahead():
        current_login.require_own_person("take the changes of another instance")
        region_catch_up.catch_up_with_choice(mirror)
    _give_up_doubted(settings.RS3GW_REGION, author)
    return InstanceChoice("This instance goes on. Keep the other copy stopped.")


def _give_up_doubted(region: str, author: str) -> None:
    for name, one in instance_reports.doubted(region).items():
        known_instances.save_refused(region, name, replace(one, is_given_up=True), author)


def _invite_again(region: str, given_up: Refused, author: str) -> InstanceChoice:
    """A replaced pairing key never becomes valid again: it may have been stolen."""
    if mirror := mirror_terms.active_mirror_with(region):
        terms = mirror_steps.checked_terms(mirror.include, mirror.exclude, mirror.writes)
        command = mirror_steps.invite(terms, author=author).command
    else:
        command = f"rs3gw regions pair {pairing.invite_region(author=author)}"
    # So that it raises no alarm when its own key is replaced. Without a time it is not listed.
    name = known_instances.unpaired_name(
        given_up.card.instance, pairing_keys.signing_secret(region)
    )
    known_instances.save_refused(
        region, name, replace(given_up, is_unpaired=True, met_ms=0), author
    )
    return InstanceChoice(f"Stop the other copy of {region}. Then run on the chosen one:", command)
