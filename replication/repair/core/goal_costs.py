"""The space and the work that a protection takes, from the totals of the census."""

from collections.abc import Mapping
from dataclasses import dataclass

from rs3gw.bodies.core import holdings, schemes
from rs3gw.bodies.core.body_placement import Load
from rs3gw.bodies.core.copy_tally import total_of
from rs3gw.bodies.core.holdings import Group
from rs3gw.bodies.core.piece_plans import PiecePlan
from rs3gw.bodies.core.schemes import Scheme


@dataclass(frozen=True, slots=True)
class Stored:
    """The bodies of a region by their files. The `large` ones can be coded."""

    small: Mapping[Group, Load]
    large: Mapping[Group, Load]

    @property
    def small_bytes(self) -> int:
        return total_of(self.small.values()).size_bytes

    @property
    def large_bytes(self) -> int:
        return total_of(self.large.values()).size_bytes

    @property
    def used_bytes(self) -> int:
        return sum(
            load.size_bytes * sum(by_node.values()) // k
            for group, load in (*self.small.items(), *self.large.items())
            for k, by_node in holdings.counts_in(group).items()
        )

    def final_bytes(self, plan: PiecePlan) -> int:
        return self.small_bytes * plan.copies + int(self.large_bytes * large_form(plan).cost)

    def to_write(self, plan: PiecePlan) -> Load:
        """Return the files that are missing for a plan. Those that only move are not known."""
        missing = Load()
        for groups, form in ((self.small, small_form(plan)), (self.large, large_form(plan))):
            for group, load in groups.items():
                present = holdings.counts_in(group).get(form.k, {}).values()
                count = max(0, form.pieces - sum(min(form.per_node, n) for n in present))
                missing = missing.plus(Load(count * load.bodies, count * load.size_bytes // form.k))
        return missing


def small_form(plan: PiecePlan) -> Scheme:
    return schemes.copies_scheme(plan.copies - 1, plan.machines)


def large_form(plan: PiecePlan) -> Scheme:
    return plan.scheme or small_form(plan)


def capacity_bytes(plan: PiecePlan, form: Scheme) -> int | None:
    """Return None if copies go to a node whose disks are not known."""
    if form.k == 1 and not all(machine.disks for machine in plan.machines):
        return None
    return schemes.capacity_bytes(form, plan.node_copies - 1, plan.machines)
