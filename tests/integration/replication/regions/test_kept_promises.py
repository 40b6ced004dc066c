"""What a rule owes is not removed, and no edit deletes a copy for an earlier delete."""

import pytest

from replication.core.filters import ReplicationFilter
from replication.core.rule_options import OnExit
from replication.core.rules import ExistingCopies, OnDeselect, Rule
from replication.log.errors import ControlError
from replication.log.writes import bucket_writes
from replication.log.writes.register_writes import write_register
from replication.models import ReplicationEventRecord, ReplicationRegion
from replication.models.register import RegisterRevision
from replication.regions.agreed import definitions
from replication.regions.copying import compare_and_copy, deleted_delivery
from replication.regions.expiry import expiry_waits
from replication.regions.rules import rule_preview, rule_writes
from replication.regions.sending import lane_progress
from replication.regions.unsent import deleted_versions
from rs3gw.common import clock, process_state
from rs3gw.storage import key_heads, listing, selectors
from tests.helpers.fixtures.s3_endpoint import connect, node  # noqa: F401
from tests.helpers.fixtures.two_regions import regions  # noqa: F401
from tests.integration.replication.regions.kept_promises import Source
from tests.integration.replication.regions.region_pair import WEST, deliver

ARCHIVE = {"delete_markers": False, "version_deletes": False}
NO_AUTHOR = ({"kind": "metadata", "remove": ["author"]},)
RED = ReplicationFilter.from_json({"tags": {"colour": "red"}})


class ToRegion(Source):
    def __init__(self, pair):
        bucket_writes.create_bucket(name="photos")
        super().__init__("photos", ReplicationRegion.objects.get(name=WEST))
        self.pair = pair
        self.edit()

    def send(self):
        deliver(WEST)

    def copies(self):
        """Return the headers of each object that the copy shows."""
        with self.pair.at(WEST):
            bucket = selectors.find_bucket("photos")
            names = [one.key for one in listing.list_keys(bucket=bucket).entries] if bucket else []
            return {key: selectors.find_entry(bucket, key).headers for key in names}

    def metadata(self, key):
        return dict(self.copies()[key].metadata)

    def tags(self, key):
        return dict(self.copies()[key].tags)


class ToEndpoint(Source):
    def __init__(self, far):
        super().__init__("photos", ReplicationRegion.objects.get(name="far"))
        self.far, self.send = far, far.send

    def copies(self):
        listed = self.far.client.list_objects_v2(Bucket="photos").get("Contents", [])
        return [one["Key"] for one in listed]

    def metadata(self, key):
        found = self.far.head(key)["Metadata"]
        return {name: text for name, text in found.items() if not name.startswith("rs3gw")}

    def tags(self, key):
        found = self.far.client.get_object_tagging(Bucket="photos", Key=key)["TagSet"]
        return {one["Key"]: one["Value"] for one in found}


@pytest.fixture(params=["region", "endpoint"])
def plain(request, db, settings, monkeypatch):
    settings.RS3GW_COMPARE_MARGIN_SECONDS = -60
    monkeypatch.setattr(compare_and_copy, "RECHECK_DELAY_SECONDS", 0)
    if request.param == "region":
        return ToRegion(request.getfixturevalue("regions"))
    return ToEndpoint(request.getfixturevalue("connect")("amazon"))


@pytest.fixture(params=["without versions", "with versions"])
def source(request, plain):
    """A bucket whose objects `a` and `b` have arrived."""
    if request.param == "with versions":
        plain.keep_versions()
    for key in "ab":
        plain.put(key, metadata={"author": "me"})
    plain.settle()
    assert shown(plain) == "ab"
    return plain


def shown(source):
    return "".join(sorted(source.copies()))


@pytest.mark.parametrize("options", [{}, ARCHIVE, {"is_paused": True}])
def test_expiry_waits_for_the_copy_and_leaves_it_alone(source, options):
    source.edit(**options)
    source.settle()
    source.put("c")
    assert source.expire() == ["c"]
    assert expiry_waits.read_waits()["photos"].owed == {"out": [1, 1]}
    source.edit(is_paused=False)
    source.settle()
    assert source.expire() == []
    source.expire()
    source.settle()
    assert (shown(source), expiry_waits.read_waits()) == ("abc", {})
    source.forget_deletes()
    assert source.repair().differing == 0
    assert shown(source) == "abc"


def test_delete_marker_does_not_expire_before_it_has_arrived(plain):
    plain.keep_versions()
    plain.put("a")
    plain.settle()
    plain.delete("a")
    for _ in range(3):
        plain.expire()
    ReplicationEventRecord.objects.all().delete()
    plain.repair()
    assert shown(plain) == ""


def test_expiry_that_is_copied_waits_for_nothing(source):
    source.edit(expiries=True)
    source.put("c")
    assert source.expire() == []
    source.settle()
    assert shown(source) == ""


@pytest.mark.parametrize(
    "options", [{"is_enabled": False}, {"filter": ReplicationFilter.prefix("other/")}]
)
def test_expiry_does_not_wait_for_a_rule_that_owes_nothing(source, options):
    source.edit(**options, left=OnDeselect.KEEP)
    source.put("c")
    assert source.expire() == []


def test_object_that_is_deleted_before_it_was_sent_reaches_an_archive(source):
    source.edit(**ARCHIVE)
    source.settle()
    written = source.put("c", b"text")
    source.delete("c", written.version_id)
    ReplicationEventRecord.objects.all().delete()
    kept = deleted_versions.backlog(source.region.name, "photos")
    assert (kept.changes, kept.size_bytes) == (1, 4)
    source.settle()
    assert (shown(source), list(deleted_versions.routes())) == ("abc", [])
    assert selectors.find_entry(source.bucket, "c") is None


def test_object_that_a_marker_hides_before_it_was_sent_reaches_an_archive(plain):
    plain.keep_versions()
    plain.edit(**ARCHIVE)
    plain.put("by-job")
    plain.delete("by-job")
    ReplicationEventRecord.objects.all().delete()
    plain.settle()
    plain.put("by-lane")
    plain.delete("by-lane")
    plain.settle()
    assert sorted(plain.copies()) == ["by-job", "by-lane"]


@pytest.mark.parametrize("plain", ["endpoint"], indirect=True)
@pytest.mark.parametrize("cover", ["put", "delete"])
def test_version_that_shows_again_is_owed_to_an_endpoint_again(plain, cover):
    plain.keep_versions()
    plain.put("a", metadata={"age": "old"})
    getattr(plain, cover)("a")
    plain.settle()
    [newest, _] = key_heads.newest_entries_of_key(plain.bucket.pk, "a", 2)
    plain.delete("a", newest.version_id)
    assert (plain.status("a"), plain.expire()) == ("PENDING", ["a"])
    plain.settle()
    assert plain.metadata("a") == {"age": "old"}


def test_version_that_shows_after_a_delete_that_is_not_copied_arrives(plain):
    plain.keep_versions()
    plain.edit(**ARCHIVE, filter=ReplicationFilter.from_json({"tags": {"copy": "yes"}}))
    plain.settle()
    plain.put("a", tags={"copy": "yes"})
    newer = plain.put("a")
    plain.settle()
    plain.delete("a", newer.version_id)
    assert (plain.status("a") == "COMPLETED") == (shown(plain) == "a")
    plain.settle()
    assert (plain.status("a"), shown(plain)) == ("COMPLETED", "a")


def test_delete_of_a_version_removes_no_copy_of_one_that_has_expired(plain):
    plain.keep_versions()
    plain.put("a")
    plain.settle()
    for _ in range(3):
        plain.expire()
    plain.settle()
    plain.delete("a", plain.put("a").version_id)
    plain.settle()
    assert (plain.repair().differing, shown(plain)) == (0, "a")


def test_marker_that_shows_again_removes_no_later_copy(plain):
    plain.keep_versions()
    plain.edit(version_deletes=False)
    plain.put("a")
    plain.delete("a")
    later = plain.put("a")
    plain.settle()
    plain.delete("a", later.version_id)
    plain.settle()
    assert (plain.repair().differing, shown(plain)) == (0, "a")
    plain.forget_deletes()
    assert (plain.repair().differing, shown(plain)) == (0, "a")


@pytest.mark.parametrize("plain", ["endpoint"], indirect=True)
def test_earlier_marker_removes_no_copy_of_a_forgotten_version(plain):
    plain.keep_versions()
    plain.edit(version_deletes=False)
    first = plain.put("a")
    plain.settle()
    plain.delete("a", first.version_id)
    plain.forget_deletes()
    plain.edit(is_enabled=False)
    plain.put("a")
    plain.delete("a")
    plain.edit(is_enabled=True)
    plain.settle()
    assert (plain.repair().differing, shown(plain)) == (0, "a")


def test_nothing_is_kept_of_an_object_that_has_arrived_or_whose_delete_is_copied(source):
    source.delete("c", source.put("c").version_id)
    source.edit(**ARCHIVE)
    source.settle()
    assert source.status("a") == "COMPLETED"
    source.delete("a", selectors.find_entry(source.bucket, "a").version_id)
    assert list(deleted_versions.routes()) == []


def test_delete_that_asks_what_has_arrived_does_not_count_as_sent_itself(source):
    source.edit(**ARCHIVE)
    source.settle()
    process_state.reset()
    source.delete("a", selectors.find_entry(source.bucket, "a").version_id)
    [delete] = key_heads.newest_entries_of_key(source.bucket.pk, "a", 1)
    assert lane_progress.of_writer(source.rule.to_rule(), delete.actor).through < delete.seq


def test_backlog_that_is_given_up_holds_nothing(source):
    source.edit(**ARCHIVE, is_paused=True)
    source.put("c")
    source.delete("d", source.put("d").version_id)
    rule_writes.give_up_backlog(source.rule, author="admin")
    deleted_delivery.start_due()
    assert (source.expire(), list(deleted_versions.routes())) == ([], [])
    source.put("e")
    source.edit(is_paused=False)
    source.settle()
    assert shown(source) == "abe"


def test_deleted_object_stays_kept_while_its_rule_is_off(source):
    source.edit(**ARCHIVE)
    source.delete("c", source.put("c").version_id)
    source.edit(is_enabled=False)
    source.settle()
    assert shown(source) == "ab"
    source.edit(is_enabled=True)
    source.settle()
    assert shown(source) == "abc"


SKIPPING = {
    "off": ({"is_enabled": False}, {"is_enabled": True}),
    "archive": (ARCHIVE, {"delete_markers": True, "version_deletes": True}),
    "narrow": (
        {"filter": ReplicationFilter.prefix("b"), "left": OnDeselect.KEEP},
        {"filter": ReplicationFilter()},
    ),
}


@pytest.mark.parametrize("way", [*SKIPPING, "deleted", "replaced"])
def test_edit_does_not_copy_the_deletes_that_were_skipped(source, way):
    if way in SKIPPING:
        source.edit(**SKIPPING[way][0])
    else:
        rule_writes.delete_rule(rule=source.rule)
    source.delete("a")
    source.put("c")
    source.edit("other" if way == "replaced" else "out", **SKIPPING.get(way, ({}, {}))[1])
    source.settle()
    source.repair()
    assert shown(source) == "abc"
    source.forget_deletes()
    source.repair()
    assert shown(source) == "abc"
    source.delete("b")
    source.settle()
    assert shown(source) == "ac"


def test_object_that_came_and_went_while_the_rule_was_off_does_not_show(source):
    source.edit(is_enabled=False)
    source.put("c")
    source.delete("c")
    source.edit(is_enabled=True)
    source.settle()
    assert shown(source) == "ab"


@pytest.mark.parametrize("way", SKIPPING)
def test_delete_that_waits_is_still_delivered_after_an_edit(source, way):
    source.edit(is_paused=True)
    source.delete("a")
    for options in (*SKIPPING[way], {"is_paused": False}):
        source.edit(**options)
    source.settle()
    assert shown(source) == "b"


def test_editor_can_choose_the_earlier_deletes_by_their_number(source):
    source.edit(is_enabled=False)
    source.put("c")
    for key in "ab":
        source.delete(key)
    source.edit(is_enabled=True)
    assert rule_preview.preview(source.rule.to_rule()).earlier_deletes == 2
    with pytest.raises(ControlError, match="would copy 2 earlier deletes"):
        source.edit(earlier_deletes=1)
    source.edit(earlier_deletes=2)
    source.settle()
    assert shown(source) == "c"


def test_object_that_left_the_filter_while_the_rule_was_off_keeps_its_copy(source):
    source.tag("a", copy="yes")
    tagged = ReplicationFilter.tags([("copy", "yes")])
    source.edit(filter=tagged, on_exit=OnExit.REMOVE, left=OnDeselect.KEEP)
    source.settle()
    source.edit(is_enabled=False)
    source.tag("a")
    source.put("b")
    source.edit(is_enabled=True)
    source.settle()
    assert shown(source) == "ab"


def test_copy_that_a_tag_has_brought_in_stays_when_the_editor_keeps_it(plain):
    plain.edit(filter=ReplicationFilter.from_json({"tags": {"copy": "yes"}}), on_exit=OnExit.REMOVE)
    plain.put("a")
    plain.tag("a", copy="yes")
    plain.settle()
    plain.edit(filter=ReplicationFilter.prefix("other/"), left=OnDeselect.KEEP)
    plain.settle()
    assert shown(plain) == "a"


@pytest.mark.parametrize(("last_tag", "left"), [("no", "b"), ("yes", "ab")])
def test_copy_is_removed_although_its_object_is_deleted_before_that_is_sent(source, last_tag, left):
    for key in "ab":
        source.tag(key, copy="yes")
    by_tag = ReplicationFilter.from_json({"tags": {"copy": "yes"}})
    source.edit(**ARCHIVE, filter=by_tag, on_exit=OnExit.REMOVE, left=OnDeselect.KEEP)
    source.settle()
    source.tag("a", copy="no")
    source.tag("a", copy=last_tag)
    source.delete("a", selectors.find_entry(source.bucket, "a").version_id)
    source.settle()
    assert shown(source) == left


def test_copy_is_removed_although_what_replaced_its_object_is_deleted(plain):
    plain.edit(filter=ReplicationFilter.from_json({"tags": {"copy": "yes"}}), on_exit=OnExit.REMOVE)
    plain.put("a", tags={"copy": "yes"})
    plain.settle()
    assert shown(plain) == "a"
    plain.put("a")
    plain.delete("a")
    plain.settle()
    assert shown(plain) == ""


def test_wider_rule_copies_no_object_that_has_lost_its_tag_before(plain):
    plain.edit(filter=ReplicationFilter.prefix("other/"))
    plain.put("a", tags={"copy": "yes"})
    plain.tag("a", copy="no")
    plain.settle()
    plain.edit(filter=ReplicationFilter.from_json({"tags": {"copy": "yes"}}))
    plain.settle()
    assert shown(plain) == ""


@pytest.mark.parametrize("plain", ["region"], indirect=True)
def test_editor_can_remove_the_copies_of_older_versions(plain):
    plain.keep_versions()
    plain.edit(filter=ReplicationFilter.from_json({"tags": {"copy": "yes"}}))
    plain.put("a", tags={"copy": "yes"})
    plain.put("a")
    plain.settle()
    assert shown(plain) == "a"
    plain.edit(filter=ReplicationFilter.prefix("other/"), left=OnDeselect.REMOVE)
    plain.settle()
    assert shown(plain) == ""


def test_write_after_an_edit_does_not_let_its_job_remove_a_copy_that_matches(source):
    source.tag("a", copy="yes")
    source.settle()
    by_tag = ReplicationFilter.from_json({"tags": {"copy": "yes"}})
    source.edit(filter=by_tag, left=OnDeselect.REMOVE)
    source.put("a")
    source.settle()
    assert shown(source) == "a"


def test_change_that_another_rule_sends_leaves_the_form_of_the_copy(source):
    source.edit(transforms=NO_AUTHOR)
    source.edit("new", priority=2, copies_existing=False)
    source.settle()
    source.tag("a", seen="yes")
    source.settle()
    assert (source.metadata("a"), source.tags("a")) == ({}, {"seen": "yes"})


def test_copy_takes_the_form_of_the_rule_to_which_a_tag_moves_it(plain):
    plain.edit(transforms=NO_AUTHOR)
    plain.edit("tagged", priority=2, filter=ReplicationFilter.from_json({"tags": {"whole": "yes"}}))
    plain.settle()
    plain.put("a", tags={"whole": "yes"}, metadata={"author": "me"})
    plain.settle()
    assert plain.metadata("a") == {"author": "me"}
    plain.tag("a", whole="no")
    plain.settle()
    assert plain.metadata("a") == {}


def test_tag_that_was_taken_back_brings_no_object_in(plain):
    plain.edit(filter=ReplicationFilter.from_json({"tags": {"copy": "yes"}}))
    plain.put("a")
    plain.tag("a", copy="yes")
    plain.tag("a", copy="no")
    plain.settle()
    assert shown(plain) == ""


def test_object_that_was_copied_by_its_tag_is_not_hidden_by_an_earlier_delete(plain):
    plain.keep_versions()
    rule_writes.delete_rule(rule=plain.rule)
    plain.edit(filter=ReplicationFilter.tags([("copy", "yes")]))
    plain.put("a", tags={"copy": "yes"})
    plain.settle()
    plain.tag("a")
    plain.delete("a")
    plain.put("never-copied")
    plain.delete("never-copied")
    plain.edit(filter=ReplicationFilter())
    plain.settle()
    plain.repair()
    assert shown(plain) == "a"


def test_new_transform_reaches_the_existing_copies(source):
    source.tag("a", secret="1", public="1")
    source.settle()
    source.edit(transforms=(*NO_AUTHOR, {"kind": "tags", "remove": ["secret"]}))
    source.send()
    assert source.status("a") == "PENDING"
    source.settle()
    assert (source.metadata("a"), source.tags("a")) == ({}, {"public": "1"})
    assert source.status("a") == "COMPLETED"
    job = source.repair()
    assert (job.differing, job.sent_objects) == (0, 0)
    source.edit(transforms=())
    source.settle()
    assert (source.metadata("a"), source.tags("a")) == (
        {"author": "me"},
        {"secret": "1", "public": "1"},
    )


def test_editor_can_leave_the_existing_copies_and_update_them_later(source):
    source.edit(transforms=NO_AUTHOR, existing_copies=ExistingCopies.KEEP)
    source.put("c", metadata={"author": "me"})
    source.settle()
    source.repair()
    assert (source.metadata("a"), source.metadata("c")) == ({"author": "me"}, {})
    source.edit(existing_copies=ExistingCopies.UPDATE)
    source.settle()
    assert source.metadata("a") == {}


def test_copies_take_the_form_of_the_rule_that_takes_them_over(source):
    source.edit("first", priority=2, filter=ReplicationFilter.prefix("a"), transforms=NO_AUTHOR)
    source.settle()
    assert (source.metadata("a"), source.metadata("b")) == ({}, {"author": "me"})
    source.edit("first", is_enabled=False)
    source.settle()
    source.repair()
    assert source.metadata("a") == {"author": "me"}


def test_deleted_object_does_not_appear_when_its_oldest_version_is_erased(plain):
    plain.keep_versions()
    plain.edit(is_enabled=False)
    clock.sleep(0.002)
    oldest, _ = plain.put("a"), plain.put("a")
    plain.delete("a")
    plain.edit(is_enabled=True)
    plain.settle()
    plain.delete("a", oldest.version_id)
    plain.settle()
    plain.repair()
    assert shown(plain) == ""


def test_version_that_was_current_again_arrives_after_a_delete_that_is_not_copied(plain):
    plain.keep_versions()
    plain.edit(**ARCHIVE, filter=RED)
    plain.settle()
    plain.put("a", tags={"colour": "red"})
    newer = plain.put("a")
    plain.settle()
    plain.delete("a", newer.version_id)
    plain.delete("a")
    plain.settle()
    assert shown(plain) == "a"


@pytest.mark.parametrize("is_paused", [False, True])
@pytest.mark.parametrize("more", [(), ({"kind": "prefix", "from": "", "to": "new/"},)])
@pytest.mark.parametrize("plain", ["endpoint"], indirect=True)
def test_delete_by_a_lower_rule_sends_no_object_without_its_transforms(plain, more, is_paused):
    plain.keep_versions()
    plain.edit("first", priority=2, transforms=NO_AUTHOR + more, **ARCHIVE)
    plain.settle()
    plain.edit("first", is_paused=is_paused)
    plain.put("a", metadata={"author": "me"})
    plain.delete("a", plain.put("a").version_id)
    plain.settle()
    assert not any(map(plain.metadata, plain.copies()))


def test_new_tag_of_another_version_removes_no_copy(plain):
    plain.keep_versions()
    plain.edit(filter=RED)
    oldest, copied = plain.put("a"), plain.put("a", tags={"colour": "red"})
    plain.settle()
    plain.put("a")
    plain.settle()
    plain.edit(on_exit=OnExit.REMOVE)
    plain.tag("a", oldest.version_id, colour="blue")
    plain.settle()
    assert shown(plain) == "a"
    plain.tag("a", copied.version_id, colour="blue")
    plain.settle()
    assert shown(plain) == ""


def test_delete_arrives_although_an_object_outside_the_filter_follows_it(source):
    source.tag("a", colour="red")
    source.edit(filter=RED, left=OnDeselect.KEEP)
    source.settle()
    source.delete("a")
    source.put("a")
    source.settle()
    assert shown(source) == "b"


def skip_existing_objects(source, **options):
    rule_writes.delete_rule(rule=source.rule)
    source.edit(copies_existing=False, **options)


def test_skipped_object_is_not_sent_when_a_newer_version_is_deleted(plain):
    plain.keep_versions()
    plain.edit(is_enabled=False)
    plain.put("a")
    skip_existing_objects(plain)
    plain.delete("a", plain.put("a").version_id)
    plain.settle()
    plain.tag("a", colour="red")
    plain.settle()
    assert shown(plain) == ""


@pytest.mark.parametrize("options", [{}, {"filter": RED}])
def test_erased_version_leaves_an_endpoint_without_versions(connect, options):  # noqa: F811
    source = ToEndpoint(connect("R2"))
    source.keep_versions()
    source.put("a")
    skip_existing_objects(source, **options)
    newer = source.put("a", tags={"colour": "red"})
    source.settle()
    assert shown(source) == "a"
    source.delete("a", newer.version_id)
    source.settle()
    assert shown(source) == ""


def test_new_tags_go_with_the_rule_that_has_copied_their_object(source):
    source.edit(transforms=({"kind": "tags", "remove": ["secret"]},))
    source.edit("new-objects", priority=2, copies_existing=False)
    source.settle()
    source.tag("a", colour="red", secret="yes")
    source.settle()
    assert source.tags("a") == {"colour": "red"}


def store_as_before_0_7_0(source, **fields):
    """Write the rule's register without the fields that 0.6.0 does not have."""
    value = {**definitions.RULES.read("out"), **fields}
    value["revision"] += 1
    value = {name: item for name, item in value.items() if name not in ("past", "expiries")}
    write_register(definitions.RULES, "out", value)
    RegisterRevision.objects.filter(value__has_key="past").delete()


@pytest.mark.parametrize(
    ("skipping", "copying"),
    [
        ({"is_enabled": False}, {"is_enabled": True}),
        ({"filter": {"prefix": "b"}}, {"filter": ReplicationFilter()}),
    ],
)
def test_rule_that_was_stored_without_a_past_copies_no_skipped_delete(source, skipping, copying):
    store_as_before_0_7_0(source)
    store_as_before_0_7_0(source, **skipping, selects_since_ms=clock.now_ms())
    source.delete("a")
    source.edit(**copying)
    source.settle()
    assert shown(source) == "ab"


@pytest.mark.parametrize(
    ("name", "register", "copies_expiries"),
    [
        ("out", {}, True),
        ("out", ARCHIVE, False),
        ("photos:from-s3", {"version_deletes": False}, False),
        ("photos:from-s3", {"is_mirror": True}, True),
        ("out", {"expiries": False}, False),
    ],
)
def test_stored_rule_keeps_its_meaning_for_expiries(name, register, copies_expiries):
    rule = Rule.from_json(name, {"bucket": "photos", "region": WEST, **register})
    assert rule.expiries is copies_expiries
