"""What may and what must happen between two regions, worked out from the steps alone.

A place is a region and a bucket name. Steps tell the oracle what people did; it then judges what
the background work made of that. Each message begins with the name of the broken invariant.
"""

from collections import Counter, defaultdict
from dataclasses import dataclass, field

from tests.property.regions.observations import Seen
from tests.property.regions.sites import OTHER


@dataclass
class Rule:
    """A rule for an account's bucket. One that `is_in_doubt` may work, but need not."""

    source: tuple[str, str]
    owner: str
    target: tuple[str, str]
    prefix: str
    is_by_admin: bool
    is_in_doubt: bool = False


@dataclass
class Facts:
    """What people did to a bucket since it was made."""

    copy_of: tuple[str, str] | None = None
    has_history: bool = False
    has_object_lock: bool = False
    held_here: set[str] = field(default_factory=set)
    written: set[str] = field(default_factory=set)


class Oracle:
    def __init__(self):
        self.facts: dict[tuple, Facts] = {}
        self.grants = set()  # region, account
        # These last longer than a bucket. Their keys are a place and its owner.
        self.rules: dict[tuple, Rule] = {}
        self.openings = defaultdict(set)
        self.doubtful_openings = defaultdict(set)
        self.contents = defaultdict(set)
        self.policies = defaultdict(lambda: {""})
        self.importable = defaultdict(set)
        # Earlier rules whose copies were to be removed.
        self.removals: list[Rule] = []
        # Pairs of a place and an ETag.
        self.deleted = set()
        self.ever_locked, self.ever_released = set(), set()
        self.met = Counter()

    def rule_of(self, place, owner):
        return self.rules.get((place, owner))

    def note_created(self, place, owner, *, copy_of=None):
        self.facts[place] = Facts(copy_of=copy_of)
        for (source, former), rule in self.rules.items():
            if source == place:
                rule.is_in_doubt |= former != owner
                self.met[f"name of a rule taken by {'its' if former == owner else 'another'}"] += 1

    def note_deleted(self, place, owner):
        del self.facts[place]
        self.doubtful_openings[place, owner] |= self.openings.pop((place, owner), set())

    def note_lock(self, place, etag, kind):
        facts = self.facts[place]
        facts.has_object_lock = True
        self.ever_locked.add(etag)
        if kind == "hold":
            facts.held_here.add(etag)
        elif kind == "release":
            facts.held_here.discard(etag)
            self.ever_released.add(etag)

    def must_accept(self, place, seen: Seen | None, account):
        """Return whether the receiver has to let an account of the other region write there."""
        if seen is None or seen.owner == account or seen.policy == f"Replicate{account}":
            return True
        return account in self.openings[place, seen.owner]

    def may_accept(self, place, seen, account):
        return (
            self.must_accept(place, seen, account)
            or account in self.doubtful_openings[place, seen.owner]
        )

    def check_change(self, before, after):
        """Judge what background work has changed."""
        for place, seen in before.items():
            assert place in after, f"owner: {place} of {seen.owner} is gone: {list(after)}"
            assert after[place].owner == seen.owner, f"owner: {place} was {seen.owner}'s"
        for place in after.keys() - before.keys():
            self._check_new_bucket(place, after[place].owner)
        self.note_contents(after)
        for place, new in after.items():
            old = before.get(place) or Seen(new.owner)
            self.check_locks(place, old, new)
            self._check_policy(place, old, new)
            self._check_objects(place, old, new)

    def note_contents(self, buckets):
        for place, seen in buckets.items():
            self.contents[place, seen.owner] |= seen.versions.keys()
            self.policies[place, seen.owner].add(seen.policy)

    def _rules_to(self, place):
        return [rule for rule in (*self.rules.values(), *self.removals) if rule.target == place]

    def _check_new_bucket(self, place, owner):
        sources = {rule.source for rule in self._rules_to(place) if rule.owner == owner}
        assert sources, f"owner: {place} was made for {owner}, who has no rule for that"
        self.note_created(place, owner, copy_of=sources)
        self.met["copy made"] += 1

    def _check_policy(self, place, old, new):
        if new.policy != old.policy:
            sources = self.facts[place].copy_of or ()
            is_copied = any(new.policy in self.policies[one, new.owner] for one in sources)
            assert is_copied, f"settings: the policy of {place} became {new.policy!r}"
            self.met["policy copied"] += 1

    def _check_objects(self, place, old, new):
        allowed = [
            rule
            for rule in self._rules_to(place)
            if self.may_accept(place, old, rule.owner) or self.may_accept(place, new, rule.owner)
        ]
        for etag in new.versions.keys() - old.versions.keys():
            if etag in self.importable[place, new.owner]:
                self.met["imported"] += 1
                continue
            senders = {r.owner for r in allowed if etag in self.contents[r.source, r.owner]}
            assert senders, f"objects: {new.versions[etag]} has arrived in {place} of {new.owner}"
            self.met["arrived" if new.owner in senders else "arrived in an opened bucket"] += 1
        for etag in old.versions.keys() - new.versions.keys():
            assert allowed, f"objects: {old.versions[etag]} has left {place} of {new.owner}"
            is_deleted = any(etag == one for _, one in self.deleted)
            is_copy = etag not in self.facts[place].written
            is_removed = is_copy and any(rule.target == place for rule in self.removals)
            assert is_deleted or is_removed, f"kept: {old.versions[etag]} has left {place}"
            self.met["copy deleted" if is_deleted else "copy removed"] += 1
        assert allowed or old.markers == new.markers, f"objects: {place} has other delete markers"

    def check_locks(self, place, old, new):
        """Judge a change of a bucket, whoever has made it."""
        for etag, version in old.versions.items():
            now = new.versions.get(etag)
            if version.is_retained:
                assert now and now.is_retained, f"locks: {version} in {place} became {now}"
            # A hold that came from another bucket may be released there.
            may_end = etag in self.ever_released - self.facts[place].held_here
            if version.is_held and not may_end:
                assert now and now.is_held, f"locks: {version} in {place} became {now}"
            if self.facts[place].has_history:
                assert now, f"history: {version} has left {place}"

    def check_arrival(self, buckets):
        """Check that everything has arrived; the link is up and the workers have nothing to do."""
        for rule in self.rules.values():
            source, target = buckets.get(rule.source), buckets.get(rule.target)
            if rule.is_in_doubt or source is None or source.owner != rule.owner:
                continue
            if not self.must_accept(rule.target, target, rule.owner):
                self.met["refused"] += 1
                continue
            for etag in self.facts[rule.source].written & source.versions.keys():
                version = source.versions[etag]
                if version.key.startswith(rule.prefix) and not self._is_excused(rule, target, etag):
                    is_there = target is not None and etag in target.versions
                    assert is_there, f"arrival: {version} of {rule.source} is not in {rule.target}"

    def _is_excused(self, rule, target, etag):
        """A deleted copy does not return, and only its owner turns a bucket's Object Lock on."""
        if (rule.target, etag) in self.deleted:
            return True
        is_of_another = target is not None and target.owner != rule.owner
        return (
            is_of_another
            and etag in self.ever_locked
            and not self.facts[rule.target].has_object_lock
        )


def target_of(place, name):
    return OTHER[place[0]], name
