"""What may and what must happen between two regions, worked out from the steps alone.

A place is a region and a bucket name. Steps tell the oracle what people did; it then judges what
the background work made of that. Each message begins with the name of the broken invariant.
"""

from collections import Counter, defaultdict
from dataclasses import dataclass, field

from tests.simulation.regions.observations import Seen
from tests.simulation.regions.sites import OTHER

NULL = "null"
RENAMED = "copied/"


@dataclass
class Rule:
    """A rule for an account's bucket. One that `is_in_doubt` may work, but need not."""

    source: tuple[str, str]
    owner: str
    target: tuple[str, str]
    prefix: str
    is_by_admin: bool
    renames: bool = False
    is_in_doubt: bool = False

    def key_there(self, key):
        return RENAMED + key if self.renames else key


@dataclass
class Facts:
    """What is known of a bucket since it was made.

    One that `is_revived` was deleted, and is back with its settings while it has later objects.
    """

    copy_of: set[tuple[str, str]] | None = None
    is_revived: bool = False
    has_history: bool = False
    has_object_lock: bool = False
    held_here: set[tuple[str, str]] = field(default_factory=set)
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
        self.ever_deleted, self.ever_with_history = set(), set()
        self.ever_locked, self.ever_released = set(), set()
        # The buckets in which a key was written or deleted without versioning.
        self.unversioned = defaultdict(set)
        # By destination: the sources of its rules, and what they had when it was deleted.
        self.ever_sent_to, self.older_than_deletion = defaultdict(set), defaultdict(set)
        self.met = Counter()

    def rule_of(self, place, owner):
        return self.rules.get((place, owner))

    def note_created(self, place, owner, *, copy_of=None):
        is_revived = copy_of is not None and (place, owner) in self.ever_deleted
        self.facts[place] = Facts(copy_of, is_revived)
        for (source, former), rule in self.rules.items():
            if source == place:
                rule.is_in_doubt |= former != owner
                self.met[f"name of a rule taken by {'its' if former == owner else 'another'}"] += 1

    def note_deleted(self, place, owner):
        del self.facts[place]
        self.ever_deleted.add((place, owner))
        for source in self.ever_sent_to[place]:
            self.older_than_deletion[place] |= self.contents[source, owner]
        self.doubtful_openings[place, owner] |= self.openings.pop((place, owner), set())

    def note_rule(self, rule):
        former = self.rule_of(rule.source, rule.owner)
        self.rules[rule.source, rule.owner] = rule
        self.ever_sent_to[rule.target].add(rule.source)
        if former is None or former.target != rule.target or former.prefix not in ("", rule.prefix):
            self.older_than_deletion[rule.target] -= self.contents[rule.source, rule.owner]
        self.met["other destination"] += former is not None and former.target != rule.target
        self.met["both directions"] += any(
            (one.source, one.target) == (rule.target, rule.source) for one in self.rules.values()
        )

    def note_lock(self, place, version, kind):
        etag = version.etag
        facts = self.facts[place]
        facts.has_object_lock = True
        self.ever_locked.add(etag)
        if kind == "hold":
            facts.held_here.add((etag, version.key))
        elif kind == "release":
            facts.held_here.discard((etag, version.key))
            self.ever_released.add(etag)

    def must_accept(self, place, seen: Seen | None, account):
        """Return whether the receiver has to let an account of the other region write there."""
        if seen is None or seen.owner == account or seen.policy == f"Replicate{account}":
            return True
        return account in self.openings[place, seen.owner]

    def must_copy(self, source, place, seen, account):
        """Like `must_accept`. But a returning copy gets no name that another account has had."""
        former_owners = {owner for one, owner in self.ever_deleted if one == place}
        if seen is None and self.facts[source].copy_of and former_owners - {account}:
            return False
        return self.must_accept(place, seen, account)

    def may_accept(self, place, seen, account):
        return (
            self.must_accept(place, seen, account)
            or account in self.doubtful_openings[place, seen.owner]
        )

    def check_change(self, before, after):
        """Judge what background work has changed."""
        for place, seen in before.items():
            if place not in after and self.facts[place].is_revived:
                self._check_objects(place, seen, Seen(seen.owner))
                self.check_locks(place, seen, Seen(seen.owner))
                self.note_deleted(place, seen.owner)
                continue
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
            self.contents[place, seen.owner] |= seen.etags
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
            facts = self.facts[place]
            sources = [*(facts.copy_of or ()), *([place] if facts.is_revived else [])]
            # A copy of this copy is in the region that made this one, which decides its policy.
            if facts.copy_of:
                sources += [one for one, its in self.facts.items() if place in (its.copy_of or ())]
            is_copied = any(new.policy in self.policies[one, new.owner] for one in sources)
            assert is_copied, f"settings: the policy of {place} became {new.policy!r}"
            self.met["policy copied"] += 1

    def _allowed_rules(self, place, *states):
        return [
            rule
            for rule in self._rules_to(place)
            if any(self.may_accept(place, seen, rule.owner) for seen in states)
        ]

    def _senders(self, rules, etag):
        return {rule.owner for rule in rules if etag in self.contents[rule.source, rule.owner]}

    def check_read(self, place, seen, etag):
        """Judge what the owner of a bucket reads there, perhaps through an import or a rule."""
        if etag not in seen.etags:
            is_imported = etag in self.importable[place, seen.owner]
            is_sent = self._senders(self._allowed_rules(place, seen), etag)
            assert is_imported or is_sent, f"reads: {seen.owner} reads another's object in {place}"
            self.met["read through"] += 1

    def _check_objects(self, place, old, new):
        allowed = self._allowed_rules(place, old, new)
        for version in _only_in(new, old):
            if version.etag in self.importable[place, new.owner]:
                self.met["imported"] += 1
            elif senders := self._senders(allowed, version.etag):
                self.met["arrived" if new.owner in senders else "arrived in an opened bucket"] += 1
            else:
                # A concurrent write had hidden it.
                was_here = version.version_id == NULL and self.unversioned[first_key(version.key)]
                assert allowed and was_here, f"objects: {version} has arrived in {place}"
        for version in _only_in(old, new):
            assert allowed, f"objects: {version} has left {place} of {new.owner}"
            is_deleted = any(version.etag == etag for _, etag in self.deleted)
            is_removed = any(rule.target == place for rule in self.removals)
            is_removed &= version.etag not in self.facts[place].written
            is_replaced = version.version_id == NULL
            assert is_deleted or is_removed or is_replaced, f"kept: {version} has left {place}"
            self.met["copy removed" if is_removed else "copy deleted"] += 1
        assert allowed or old.markers == new.markers, f"objects: {place} has other delete markers"

    def check_locks(self, place, old, new):
        """Judge a change of a bucket, whoever has made it."""
        facts = self.facts[place]
        for name, version in old.versions.items():
            now = new.versions.get(name)
            if version.is_retained:
                assert now and now.is_retained, f"locks: {version} in {place} became {now}"
            # A hold that came from another bucket may be released there.
            may_end = version.etag in self.ever_released and name not in facts.held_here
            if version.is_held and not may_end:
                assert now and now.is_held, f"locks: {version} in {place} became {now}"
            if facts.has_history:
                assert now, f"history: {version} has left {place}"

    def check_arrival(self, buckets):
        """Check that everything has arrived; the link is up and the workers have nothing to do."""
        for rule in self.rules.values():
            source, target = buckets.get(rule.source), buckets.get(rule.target)
            if rule.is_in_doubt or source is None or source.owner != rule.owner:
                continue
            if not self.must_copy(rule.source, rule.target, target, rule.owner):
                self.met["refused"] += 1
                continue
            for version in source.versions.values():
                if self._is_due(version, rule, target):
                    name = version.etag, rule.key_there(version.key)
                    is_there = target is not None and name in target.versions
                    assert is_there, f"arrival: {version} of {rule.source} is not in {rule.target}"

    def _is_due(self, version, rule, target):
        """Return whether a version has to be in the destination, which accepts the rule."""
        is_selected = version.etag in self.facts[rule.source].written
        if not is_selected or not version.key.startswith(rule.prefix):
            return False
        # A copy that was deleted there does not return by itself.
        if (rule.target, version.etag) in self.deleted:
            return False
        # A deleted copy begins anew, until a person creates it or a rule selects more.
        is_anew = target is None or self.facts[rule.target].is_revived
        if is_anew and version.etag in self.older_than_deletion[rule.target]:
            return False
        # Without versioning, a write competes with those of other buckets, and with protection.
        is_contested = len(self.unversioned[first_key(version.key)]) > 1 or self.ever_locked
        if version.version_id == NULL and (is_contested or rule.target in self.ever_with_history):
            return False
        if target is None or target.owner == rule.owner:
            return True
        # Only its owner turns on versioning and Object Lock in an opened bucket.
        takes_lock = self.facts[rule.target].has_object_lock or version.etag not in self.ever_locked
        return takes_lock and (target.is_versioned or version.version_id == NULL)


def first_key(key):
    """Return the key that a client has used, before any rule renamed it."""
    return key.replace(RENAMED, "")


def _only_in(seen, other):
    return [version for name, version in seen.versions.items() if name not in other.versions]


def target_of(place, name):
    return OTHER[place[0]], name
