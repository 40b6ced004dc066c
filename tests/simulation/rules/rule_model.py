"""What docs/reference/rules.md promises about the copies of one bucket. It imports no product code.

The model is told what clients and editors do, and what S3 shows at each destination. It says which
changes there are allowed, and what a destination must hold once everything has arrived. Where a
race decides, such as for a change that waited when its rule was switched off, it allows both ends.

A broken law is an `AssertionError` whose text begins with the law's name and a colon.
"""

from collections import defaultdict
from dataclasses import dataclass, field
from enum import IntEnum
from typing import NamedTuple

METADATA = frozenset({("author", "ann")})
FORMS = {
    "plain": lambda metadata: metadata,
    "anonymous": lambda metadata: metadata - METADATA,
    "stamped": lambda metadata: metadata | {("stage", "copy")},
}


class Copy(NamedTuple):
    """What S3 shows of a version besides its bytes. Objects have at most one tag."""

    tag: str = ""
    metadata: frozenset = frozenset()

    def __repr__(self):
        return f"(tag {self.tag!r}, metadata {dict(sorted(self.metadata))})"


class Duty(IntEnum):
    """Whether a delete reaches a destination."""

    NEVER = 0
    MAY = 1
    MUST = 2


@dataclass(eq=False, kw_only=True)
class Version:
    """An object or a delete marker. In a bucket without versions, a delete counts as a marker.

    Attributes:
        number: Its place among all writes.
        tags: Each tag that it has had, the present one last. A marker has that of what it hides.
        is_expiry: Whether lifecycle has made this marker.
        has_expired: Whether lifecycle has deleted it for good.
        is_forgotten: Whether it has been gone for so long that its source has no record of it.
    """

    number: int
    key: str
    tags: list[str]
    version_id: str = "null"
    is_marker: bool = False
    is_expiry: bool = False
    is_live: bool = True
    has_expired: bool = False
    is_forgotten: bool = False

    def __repr__(self):
        return f"{'delete' if self.is_marker else 'object'} {self.number} of {self.key}"


@dataclass(frozen=True, kw_only=True)
class Rule:
    """`skips_before` is the number of the first write after a rule that skips existing objects."""

    name: str
    priority: int = 1
    is_enabled: bool = True
    prefix: str = ""
    tag: str = ""
    delete_markers: bool = True
    version_deletes: bool = True
    expiries: bool = False
    forwards: bool = False
    on_exit: str = "keep"
    form: str = "plain"
    skips_before: int = 0

    def matches(self, key, tag):
        return key.startswith(self.prefix) and self.tag in ("", tag)


@dataclass(kw_only=True)
class Standing:
    """What one destination may and must have of one version.

    Attributes:
        source: The version as the route's source has last shown it.
        rule: The rule that owes it now. A deleted version stays owed unless its delete is copied.
        may_arrive: Whether it was ever owed. `tags` and `forms` are those that its copy may have.
        keeps_form: Whether an editor has chosen to leave its copy in an earlier form.
        marking: Whether this marker is copied.
        erasing: Whether its delete for good is copied.
        exiting: Whether `on_exit` removes its copy.
        leaving: Whether `"left": "remove"` does.
        may_be_marker: Whether `on_exit` may hide the older copies by a marker in its place.
        may_withhold: Whether this marker, which is not copied, may keep what it hides at home.
        is_settled: Whether all rules were up to date after the last change that concerns it.
    """

    source: Copy | None = None
    rule: Rule | None = None
    may_arrive: bool = False
    tags: set = field(default_factory=set)
    forms: set = field(default_factory=set)
    keeps_form: bool = False
    marking: Duty = Duty.NEVER
    erasing: Duty = Duty.NEVER
    exiting: Duty = Duty.NEVER
    leaving: Duty = Duty.NEVER
    may_be_marker: bool = False
    may_withhold: bool = False
    is_settled: bool = False

    @property
    def may_go(self):
        return any((self.erasing, self.exiting, self.leaving))


class Bucket:
    """The bucket in which clients write, and the routes on which its copies travel."""

    def __init__(self, *, has_versions):
        self.has_versions, self.routes = has_versions, []
        self.history, self.write_count = defaultdict(list), 0

    @property
    def versions(self):
        return [version for versions in self.history.values() for version in versions]

    def live(self, key):
        return [version for version in self.history[key] if version.is_live]

    def current(self, key):
        """Return the object that readers get, or None."""
        return next((one for one in self.live(key)[-1:] if not one.is_marker), None)

    def put(self, key, tag, version_id):
        former = self.current(key)
        version = self._add(key=key, tags=[tag], version_id=version_id)
        for route in self.routes:
            route.note_overwrite(former, version)
        self.review(key)

    def delete(self, key, version_id="null", *, is_expiry=False):
        tags = self.current(key).tags[-1:]
        facts = {"version_id": version_id, "is_marker": True, "is_expiry": is_expiry}
        marker = self._add(key=key, tags=tags, **facts)
        for route in self.routes:
            route.note_marker(marker)
        self.review(key)

    def erase(self, version, *, is_expiry=False):
        version.is_live, version.has_expired = False, is_expiry
        for route in self.routes:
            route.note_erasure(version)
        self.review(version.key)

    def forget(self):
        for version in self.versions:
            version.is_forgotten = not version.is_live

    def tag(self, version, tag):
        version.tags.append(tag)
        for route in self.routes:
            route.note_tag(version)
        self.review(version.key)

    def _add(self, **facts):
        version = Version(number=self.write_count, **facts)
        self.write_count += 1
        for former in () if self.has_versions else self.history[version.key]:
            former.is_live = False
        self.history[version.key].append(version)
        return version

    def review(self, changed_key=None):
        for route in self.routes:
            for version in self.history.get(changed_key, ()):
                route.standings[version].is_settled = False
            route.review()


class Route:
    """The rules from one region to one destination, and what was last read there.

    The source of a route with an `upstream` is that route's destination.
    """

    def __init__(self, bucket, source, destination, *, is_endpoint=False, upstream=None):
        self._bucket, self.source, self.destination = bucket, source, destination
        self.upstream = upstream
        self.has_newest_only = is_endpoint or not bucket.has_versions
        self.rules, self.held, self.standings = {}, {}, defaultdict(Standing)
        self._former_prefixes, self._keys_copied_by_hand = set(), set()
        # The rules from before edits with `"left": "remove"`, while their jobs may be running.
        self._left_rules = []
        bucket.routes.append(self)

    def __repr__(self):
        return self.destination

    # Which rule does what

    @property
    def working_rules(self):
        rules = sorted(self.rules.values(), key=lambda rule: -rule.priority)
        return [rule for rule in rules if rule.is_enabled and (rule.forwards or not self.upstream)]

    def _rule_for(self, version, tag):
        rules = (rule for rule in self.working_rules if version.number >= rule.skips_before)
        return next((rule for rule in rules if rule.matches(version.key, tag)), None)

    def _rule_for_delete(self, version, option, *, is_expiry):
        for rule in self.working_rules:
            is_copied = getattr(rule, option) and (rule.expiries or not is_expiry)
            if is_copied and rule.matches(version.key, version.tags[-1]):
                return rule
        return None

    def _rule_for_marker(self, marker):
        return self._rule_for_delete(marker, "delete_markers", is_expiry=marker.is_expiry)

    def _rule_for_erasure(self, version):
        return self._rule_for_delete(version, "version_deletes", is_expiry=version.has_expired)

    @property
    def _removes_on_exit(self):
        return any(rule.on_exit == "remove" for rule in self.working_rules)

    def _at_source(self, version):
        if self.upstream:
            return self.upstream.held.get(version)
        return Copy(version.tags[-1], METADATA) if version.is_live else None

    def _newer(self, version):
        return [one for one in self._bucket.history[version.key] if one.number > version.number]

    # What clients do

    def note_marker(self, marker):
        if self._rule_for_marker(marker):
            self.standings[marker].marking = Duty.MUST

    def note_erasure(self, version):
        if self._rule_for_erasure(version):
            self.standings[version].erasing = Duty.MUST

    def note_tag(self, version):
        one, tag = self.standings[version], version.tags[-1]
        if not self._rule_for(version, tag):
            self._note_exit(version)
            is_newest = not any(one.is_live and not one.is_marker for one in self._newer(version))
            if self.has_newest_only and is_newest:
                self._note_older_exits(version)
        # The manual does not say whether a new tag makes a skipped object a new one.
        for rule in self.working_rules:
            if rule.matches(version.key, tag):
                self._allow(version, rule, one.source.metadata if one.source else METADATA)

    def note_overwrite(self, former, version):
        if self._rule_for(version, version.tags[-1]):
            return
        self.standings[version].may_be_marker = self._removes_on_exit
        if self.has_newest_only:
            self._note_older_exits(version, former)

    def _note_older_exits(self, version, former=None):
        for older in self._bucket.history[version.key]:
            if older.number < version.number:
                self._note_exit(older, is_certain=older is former)

    def _note_exit(self, version, *, is_certain=True):
        one = self.standings[version]
        if is_certain and not self.upstream and one.rule and one.rule.on_exit == "remove":
            one.exiting = Duty.MUST
        elif self._removes_on_exit:
            one.exiting = max(one.exiting, Duty.MAY)

    # What editors do

    def save(self, rule, *, left="keep", existing_copies="update", earlier_deletes=False):
        former = self.rules.get(rule.name)
        owed_before = {v for v, one in self.standings.items() if former and one.rule == former}
        self.rules[rule.name] = rule
        self._note_edit()
        for version in self._bucket.versions:
            one = self.standings[version]
            if existing_copies == "keep":
                one.keeps_form = True
            elif former and former.form != rule.form and version in owed_before:
                one.keeps_form &= self._rule_for(version, one.source.tag) != rule
            if former and left == "remove":
                self._note_leaving(version, former, was_owed=version in owed_before)
            if version.is_marker and not one.marking:
                self._note_earlier_marker(version, is_chosen=earlier_deletes)
            if earlier_deletes and not version.is_live and self._rule_for_erasure(version):
                one.erasing = max(one.erasing, Duty.MAY)
        self._left_rules += [former] if former and left == "remove" else []
        self._former_prefixes.add(rule.prefix)
        self._bucket.review()

    def remove(self, name):
        del self.rules[name]
        self._note_edit()
        self._bucket.review()

    def replace_all(self, rule):
        self.rules.clear()
        self.save(rule)

    def copy_by_hand(self, key):
        self._keys_copied_by_hand.add(key)
        self._bucket.review(key)

    def _note_edit(self):
        for one in self.standings.values():
            one.is_settled, one.leaving = False, min(one.leaving, Duty.MAY)

    def _note_leaving(self, version, former, *, was_owed):
        one, shown = self.standings[version], self._at_source(version)
        if not shown or not any(former.matches(version.key, tag) for tag in version.tags):
            return
        if version.is_marker or not self._rule_for(version, shown.tag):
            is_hidden = self.has_newest_only and self._newer(version)
            is_certain = was_owed and not version.is_marker and not is_hidden
            one.leaving = Duty.MUST if is_certain else Duty.MAY

    def _note_earlier_marker(self, marker, *, is_chosen):
        """A marker from before the rule is copied only by choice, or if it can hide no copy."""
        rule, one = self._rule_for_marker(marker), self.standings[marker]
        if not rule or not (marker.is_live or self._at_source(marker) or is_chosen):
            return
        is_first = not any(map(marker.key.startswith, self._former_prefixes))
        is_certain = self._bucket.has_versions and marker.number >= rule.skips_before
        protected = [held for held in self.held if self.has_newest_only or not held.is_forgotten]
        if is_certain and (is_first or is_chosen) and not self.upstream:
            one.marking = Duty.MUST
        elif is_chosen or not any(held.key == marker.key for held in protected):
            one.marking = Duty.MAY

    # What follows from it

    def review(self):
        for version in self._bucket.versions:
            one = self.standings[version]
            if self.upstream and not self.upstream.standings[version].is_settled:
                self._expect_from_upstream(version)
            if one.erasing and not self._rule_for_erasure(version):
                one.erasing = Duty.MAY
            (self._review_marker if version.is_marker else self._review_object)(version)
            if one.exiting and (one.rule or not self._removes_on_exit):
                one.exiting = Duty.MAY
            for former in self._left_rules if version.tags[1:] and not one.leaving else ():
                self._note_leaving(version, former, was_owed=False)
            if one.leaving and (one.rule or not self._at_source(version)):
                one.leaving = Duty.MAY

    def _review_marker(self, marker):
        one, rule = self.standings[marker], self._rule_for_marker(marker)
        is_erased = self._bucket.has_versions and not marker.is_live
        if one.marking and (not rule or is_erased or one.may_go):
            one.marking = Duty.MAY
        has_stored_copy = any(held.key == marker.key and held.is_live for held in self.held)
        is_endpoint = self.has_newest_only and self._bucket.has_versions
        one.may_withhold = bool(is_endpoint and rule and not is_erased and not has_stored_copy)
        one.may_arrive, one.source = bool(one.marking), Copy()
        one.rule = rule if self._is_due(marker, "marking") else None

    def _review_object(self, version):
        one, shown = self.standings[version], self._at_source(version)
        one.source = shown or one.source
        rule = one.source and self._rule_for(version, one.source.tag)
        if rule and (shown or one.may_arrive):
            self._allow(version, rule, one.source.metadata)
        if shown and version.key in self._keys_copied_by_hand:
            for any_rule in (Rule(name=""), *self.rules.values()):
                self._allow(version, any_rule, shown.metadata)
        is_withheld = any(self.standings[later].may_withhold for later in self._newer(version))
        is_owed = shown or (one.rule and not one.may_go and not is_withheld)
        one.rule = rule if is_owed and not self._is_replaced(version) else None

    def _is_replaced(self, version):
        newer = [one for one in self._newer(version) if not one.is_marker]
        if self._bucket.has_versions or self._at_source(version):
            return self.has_newest_only and any(map(self._at_source, newer))
        return bool(newer)

    def _allow(self, version, rule, metadata):
        one = self.standings[version]
        one.may_arrive = True
        one.tags.update(version.tags)
        one.forms.add(FORMS[rule.form](metadata))

    def _expect_from_upstream(self, version):
        """Allow for what may reach the source, and pass through it between two readings."""
        one, before = self.standings[version], self.upstream.standings[version]
        one.is_settled = False
        one.may_be_marker |= bool(before.may_be_marker or before.leaving or self._removes_on_exit)
        if before.marking and self._rule_for_marker(version):
            one.marking = max(one.marking, Duty.MAY)
        for rule in self.working_rules:
            if before.may_arrive and any(rule.matches(version.key, tag) for tag in version.tags):
                for metadata in before.forms:
                    self._allow(version, rule, metadata)
            copies_deletes = rule.version_deletes or rule.delete_markers
            if rule.on_exit == "remove" or (copies_deletes and (before.exiting or before.leaving)):
                one.exiting = Duty.MAY
        if before.erasing and self._rule_for_erasure(version):
            one.erasing = max(one.erasing, Duty.MAY)

    def _is_due(self, version, kind):
        """Return whether a delete must be copied, and has surely reached the route's source."""
        if getattr(self.standings[version], kind) is not Duty.MUST:
            return False
        before = self.upstream and self.upstream.standings[version]
        return not before or (before.is_settled and getattr(before, kind) is Duty.MUST)

    def _must_go(self, version):
        one = self.standings[version]
        return self._is_due(version, "erasing") or Duty.MUST in (one.exiting, one.leaving)

    # The laws

    def observe(self, found):
        """Take the versions that the destination shows now; a marker's copy is None.

        Each change must have been owed.
        """
        for version, copy in list(found.items()):
            one = self.standings[version]
            if copy is None and not version.is_marker:
                is_allowed = one.may_be_marker or one.leaving
                assert is_allowed, f"not owed: {self} has a marker in place of {version}"
                del found[version]
                continue
            found[version] = copy or Copy()
            assert one.may_arrive, f"not owed: {self} has {version}"
            is_allowed = version.is_marker or (copy.tag in one.tags and copy.metadata in one.forms)
            assert is_allowed, f"not owed: {self} has {version} as {copy}"
        for version in self.held:
            assert version in found or self._may_vanish(version, found), (
                f"removed: {self} has lost {version}"
            )
        self.held = found
        self._bucket.review()

    def _may_vanish(self, version, found):
        newer = self._newer(version) if self.has_newest_only else ()
        is_hidden = any(one in found or self.standings[one].marking for one in newer)
        return is_hidden or self.standings[version].may_go

    def selects(self, version):
        """Return whether a rule may take a version for its own."""
        rules = [rule for rule in self.working_rules if rule.matches(version.key, version.tags[-1])]
        return any(version.tags[1:] or version.number >= rule.skips_before for rule in rules)

    def is_owed(self, version):
        is_hidden = self.has_newest_only and any(map(self._may_hide, self._newer(version)))
        return bool(self.standings[version].rule) and not is_hidden

    def lack_of(self, version):
        """Return how the destination lacks an owed version; "" if it does not."""
        one, copy = self.standings[version], self.held.get(version)
        if not one.rule:
            return ""
        if self.has_newest_only and version.is_marker:
            shown = [held for held in self.held if held.key == version.key]
            is_shown = any(held.number < version.number for held in shown)
            return f"{self} still shows {shown[0]}" if is_shown else ""
        if copy is None:
            newer = self._newer(version) if self.has_newest_only else ()
            has_live_copy = any(held.key == version.key and held.is_live for held in self.held)
            # Without versions, a delete that a rule has copied at its time leaves nothing to send.
            may_lack = not (has_live_copy and self._bucket.has_versions)
            is_covered = any(
                later in self.held or (may_lack and self._may_hide(later)) for later in newer
            )
            return "" if is_covered else f"{self} lacks {version}"
        if version.is_marker or not self._at_source(version):
            return ""
        form = copy.metadata if one.keeps_form else FORMS[one.rule.form](one.source.metadata)
        wanted = Copy(one.source.tag, form)
        return "" if copy == wanted else f"{self} has {version} as {copy}, not as {wanted}"

    def _may_hide(self, version):
        one = self.standings[version]
        return (one.marking or one.may_withhold) and not self._must_go(version)

    def differences(self, rule_name=None):
        """Yield what has yet to happen at the destination, by all rules or by one."""
        for version in self._bucket.versions:
            rule = self.standings[version].rule
            if rule and rule_name in (None, rule.name) and (lack := self.lack_of(version)):
                yield lack
            if version in self.held and self._must_go(version):
                rule = self._rule_for_erasure(version) if not version.is_live else None
                is_alone = len(self.working_rules) == 1
                if rule_name is None or is_alone or (rule and rule.name == rule_name):
                    yield f"{self} still has {version}"

    @property
    def is_settled(self):
        return all(one.is_settled for one in self.standings.values())

    def settle(self):
        """Note that nothing is on its way. What is owed and there must stay from now on."""
        self._keys_copied_by_hand.clear()
        self._left_rules.clear()
        for version in self._bucket.versions:
            one = self.standings[version]
            one.is_settled = True
            is_quiet = not self.upstream or self.upstream.standings[version].is_settled
            if one.rule and version in self.held and self._at_source(version) and is_quiet:
                one.exiting = one.leaving = Duty.NEVER
        self._bucket.review()
