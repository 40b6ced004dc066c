"""Describes the instances that this region knows, and what a person has to decide."""

from collections.abc import Iterator
from dataclasses import dataclass
from datetime import datetime

from django.conf import settings

from cluster import selectors as cluster
from replication.regions.agreed import known_instances, mirror_terms
from replication.regions.connections import member_exchange
from replication.regions.core.instance_lines import Refused, State
from rs3gw.common import clock


@dataclass(frozen=True, slots=True, kw_only=True)
class RegionInstance:
    """One copy of a region."""

    region: str
    instance: str
    state: str
    address: str
    restored_at: datetime | None = None
    met_at: datetime | None = None
    effect: str = ""


@dataclass(frozen=True, slots=True)
class InstanceProblem:
    """Something that waits for a person."""

    region: str
    headline: str
    advice: str


@dataclass(frozen=True, slots=True)
class Instances:
    """The instances of this region and of the paired ones."""

    instances: list[RegionInstance]
    problems: list[InstanceProblem]


def report() -> Instances:
    return Instances([*_own_instances(), *_paired_instances()], list(problems()))


def doubted(region: str) -> dict[str, Refused]:
    found = {n: one for n, one in known_instances.refused(region).items() if not one.is_given_up}
    if region == settings.RS3GW_REGION:
        return {name: one for name, one in found.items() if not _has_joined_again(one)}
    followed = known_instances.followed(region).instance
    return {name: one for name, one in found.items() if name != followed}


def _has_joined_again(former: Refused) -> bool:
    """A node that had the name already when the former member was met is another one."""
    row = cluster.snapshot().rows.get(former.node_id)
    return row is not None and row.actor not in (former.card.writer, former.witness)


def mirrors_ahead() -> list[mirror_terms.Mirror]:
    """Return the mirrors whose standby has changes of another instance of this region."""
    return [
        mirror
        for mirror in mirror_terms.active_mirrors()
        if known_instances.standing(mirror.region).is_behind and mirror_terms.roles(mirror).is_main
    ]


def problems() -> Iterator[InstanceProblem]:
    own = settings.RS3GW_REGION
    if names := sorted(one.node_id for one in doubted(own).values()):
        yield InstanceProblem(
            own,
            f"Nodes from before the restore of {own} run again: {', '.join(names)}",
            "They refuse writes and keep their data. To bring their changes here, including "
            "deletes, run `rs3gw join` on those whose names are free, and check Quarantine "
            "afterwards. To do without them, stop the nodes and choose this instance.",
        )
    for row in member_exchange.paired_regions():
        yield from _problems_with(row.name, own)
    for mirror in mirrors_ahead():
        yield InstanceProblem(
            own,
            f"{mirror.region} may have changes that another copy of {own} made",
            f"{mirror.region} has chosen this instance, and takes its changes again. Choose it "
            "here too to get those of the other copy, including its deletes.",
        )


def _problems_with(region: str, own: str) -> Iterator[InstanceProblem]:
    if others := doubted(region):
        places = ", ".join(one.card.address or one.node_id for one in others.values())
        yield InstanceProblem(
            region,
            f"{region} runs twice",
            f"This region refuses the copy at {places}, which keeps its changes. Send all clients "
            "to one copy, and choose that instance here.",
        )
    standing = known_instances.standing(region)
    if standing.state is State.GIVEN_UP:
        yield InstanceProblem(
            own,
            f"{region} has chosen another copy of {own}",
            "What clients write here stays here. Send them to the other copy, save the objects "
            "that you need, and stop these nodes.",
        )
    elif standing.state is State.DOUBTED or standing.has_rival:
        which = "this" if standing.state is State.DOUBTED else "the other"
        yield InstanceProblem(
            own,
            f"{own} runs twice, and {region} refuses {which} copy",
            f"The refused copy keeps its changes. Send all clients to one copy, and choose that "
            f"instance in {region}.",
        )


def _own_instances() -> Iterator[RegionInstance]:
    own, card = settings.RS3GW_REGION, known_instances.own_card()
    effects = [
        f"{mirror.region} sends what the other copy has written and deleted."
        for mirror in mirrors_ahead()
    ]
    if doubted(own):
        effects.append("The former nodes stay out, with their data.")
    yield RegionInstance(
        region=own,
        instance=card.instance,
        state="own",
        address=card.address,
        restored_at=_time(card.begun_ms),
        effect=" ".join(effects),
    )


def _paired_instances() -> Iterator[RegionInstance]:
    for row in member_exchange.paired_regions():
        followed = known_instances.followed(row.name)
        yield RegionInstance(
            region=row.name,
            instance=followed.instance,
            state=State.FOLLOWED,
            address=followed.address or ", ".join(row.endpoints),
            restored_at=_time(followed.begun_ms),
            effect="The other copy stays refused, with its data." if doubted(row.name) else "",
        )
        for name, one in known_instances.refused(row.name).items():
            if name != followed.instance and one.met_ms:
                yield RegionInstance(
                    region=row.name,
                    instance=name,
                    state=State.GIVEN_UP if one.is_given_up else State.DOUBTED,
                    address=one.card.address or one.node_id,
                    restored_at=_time(one.card.begun_ms),
                    met_at=_time(one.met_ms),
                    effect=("It must pair again. " if one.is_unpaired else "")
                    + "Its waiting writes and deletes arrive here, and the other copy is refused.",
                )


def _time(at_ms: int) -> datetime | None:
    return clock.from_ms(at_ms) if at_ms else None
