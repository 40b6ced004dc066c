"""Bodies that a region cannot read come from a paired region, if the two share them."""

import re
from base64 import b64encode
from hashlib import md5, sha256

import pytest

from cluster.errors import PeerRefused
from replication.jobs.turns import run_time_slice
from replication.log.sending import large_transfers, throttling
from replication.log.writes.register_writes import write_register
from replication.models import HealingItem, HealingJob, JobKind
from replication.regions.lost_bodies import partner_reads, unproven_bodies
from replication.repair.healing import disk_jobs, scrub_jobs
from rs3gw.bodies import body_reads
from rs3gw.bodies.body_queue import ATTEMPTS_MAX, NEVER
from rs3gw.storage.models import InlineBody
from tests.integration.healing_rounds import settle
from tests.integration.replication.regions.mirrors.mirrored_regions import (
    AP,
    EU,
    VERSIONING,
    findings,
    mirror,
    pair,
)
from tests.integration.replication.regions.mirrors.regions_with_disks import (
    add_disk,
    check_disks,
    large,
    replicate,
)
from tests.integration.replication.regions.mirrors.shared_bodies import (
    TEXT,
    add_rule,
    ask_by_hash,
    leave_only_in_a_conflict,
)
from tests.integration.storage.disks.disk_helpers import run_jobs, unmount
from tests.simulation.regions.sites import key_of

ALICE = key_of("alice")
SSE = "x-amz-server-side-encryption"
OWN_KEY = {
    f"{SSE}-customer-algorithm": "AES256",
    f"{SSE}-customer-key": b64encode(b"k" * 32).decode(),
    f"{SSE}-customer-key-md5": b64encode(md5(b"k" * 32).digest()).decode(),
}


@pytest.fixture
def sites(regions, monkeypatch, settings):
    settings.RS3GW_SCRUB_TRANQUILITY = 0
    monkeypatch.setattr(large_transfers, "wake_streams", lambda _: None)
    for region in regions:
        add_disk(region, "a")
    assert regions[0].put("photos") == regions[0].put("photos/key", TEXT) == 200
    return regions


@pytest.fixture
def mirrored(sites):
    mirror(*sites, exclude=["private*"])
    replicate(*sites)
    return sites


def files(region):
    found = (region.directory / "a").rglob("*")
    return [path for path in found if re.fullmatch("[0-9a-f]{64}", path.name)]


def rot(region):
    for path in files(region):
        with path.open("r+b") as file:
            file.seek(1000)
            file.write(b"rotten")


def heal(region):
    with region.entered():
        settle()


def begin_upload(region, path):
    """Return the query that names the new upload."""
    begun = region.s3(ALICE, "POST", f"/{path}", {"uploads": ""}).body.decode()
    return {"uploadId": re.search("<UploadId>(.*?)<", begun)[1]}


def write_each_kind(region):
    """Return the key, query, headers and text of a read of each kind of object."""
    assert region.put("photos", VERSIONING, {"versioning": ""}) == 200
    assert region.put("photos/key", TEXT * 70) == 200
    for key, headers in (("sse", {SSE: "AES256"}), ("own-key", OWN_KEY)):
        assert region.s3(ALICE, "PUT", f"/photos/{key}", body=TEXT, headers=headers).status == 200
    upload, part = begin_upload(region, "photos/parts"), large("part")
    assert region.put("photos/parts", part, upload | {"partNumber": "1"}) == 200
    listed = f"<Part><PartNumber>1</PartNumber><ETag>{md5(part.encode()).hexdigest()}</ETag></Part>"
    listed = f"<CompleteMultipartUpload>{listed}</CompleteMultipartUpload>"
    assert region.s3(ALICE, "POST", "/photos/parts", upload, body=listed).status == 200
    return [
        ("key", {}, {}, TEXT * 70),
        ("key", {}, {"range": "bytes=5-1500000"}, (TEXT * 70)[5:1500001]),
        ("key", {"versionId": "null"}, {}, TEXT),
        ("sse", {}, {"range": "bytes=900-1099"}, TEXT[900:1100]),
        ("own-key", {}, OWN_KEY, TEXT),
        ("parts", {}, {}, part),
    ]


def failing(region, reads):
    return [
        key
        for key, query, headers, text in reads
        if region.s3(ALICE, "GET", f"/photos/{key}", query, headers=headers).body != text.encode()
    ]


def test_rotten_files_are_read_from_the_other_region_and_repaired(mirrored, network):
    reads = write_each_kind(mirrored[0])
    replicate(*mirrored)
    for region in mirrored:
        network.is_cut = False
        rot(region)
        assert failing(region, reads) == []
        heal(region)
        network.is_cut = True
        assert failing(region, reads) == []
        assert "readable" not in findings(region)


def test_only_disk_is_refilled_by_a_job_in_both_directions(mirrored, network):
    reads = write_each_kind(mirrored[0])
    replicate(*mirrored)
    for region, other in (mirrored, mirrored[::-1]):
        network.is_cut = False
        unmount(region.directory / "a")
        for _ in range(3):
            check_disks(region)
        assert failing(region, reads) == []
        assert "5 objects are unreadable here" in findings(region)
        lost = region.api("GET", "disks/lost-objects/")["results"]
        assert [one["other_region"] for one in lost] == [other.region] * 5
        with region.entered():
            disk_jobs.replace(str(region.directory / "a"))
            run_jobs()
            job = HealingJob.objects.get(kind=JobKind.REFILL)
        assert (job.moved_bodies, job.done_bodies, job.total_bodies) == (5, 5, 5)
        network.is_cut = True
        assert failing(region, reads) == []


def test_scrub_repairs_both_ends_of_an_ordinary_rule(sites, network):
    add_rule(sites[0], "photos", destination_bucket="copies")
    assert sites[0].put("photos/small", "small") == 200
    replicate(*sites)
    for region, bucket in zip(sites, ("photos", "copies"), strict=True):
        network.is_cut = False
        rot(region)
        with region.entered():
            InlineBody.objects.update(data=b"wrong")
            run_time_slice(scrub_jobs.start_scrub("a test"))
        heal(region)
        network.is_cut = True
        assert [region.get(f"{bucket}/{key}") for key in ("key", "small")] == [TEXT, "small"]


def test_missing_file_can_be_copied_and_read_in_a_small_range(mirrored, monkeypatch):
    us, _ = mirrored
    monkeypatch.setattr(partner_reads, "EXTRA_BYTES_MAX", 0)
    files(us)[0].unlink()
    for key, headers in (("same", {}), ("encrypted", {SSE: "AES256"})):
        source = {"x-amz-copy-source": "/photos/key"}
        assert us.s3(ALICE, "PUT", f"/photos/{key}", headers=headers | source).status == 200
        assert failing(us, [(key, {}, {"range": "bytes=7-9"}, "789")]) == []


def test_body_that_both_regions_lack_costs_one_request(mirrored, network):
    for region in mirrored:
        rot(region)
    before = network.requests
    assert (mirrored[0].get("photos/key"), network.requests - before) == (500, 1)


def test_body_that_was_given_up_is_fetched_when_the_region_returns(mirrored, network):
    us, _ = mirrored
    rot(us)
    network.is_cut = True
    assert us.get("photos/key") == 503
    heal(us)
    with us.entered():
        assert HealingItem.objects.update(attempts=ATTEMPTS_MAX, next_attempt_at=NEVER)
    network.is_cut = False
    heal(us)
    network.is_cut = True
    assert us.get("photos/key") == TEXT


def test_overview_names_the_open_upload_that_has_lost_a_part(sites):
    us, _ = sites
    assert us.delete("photos/key") == 204
    upload = begin_upload(us, "photos/film")
    assert us.put("photos/film", TEXT * 2, upload | {"partNumber": "1"}) == 200
    rot(us)
    with us.entered():
        run_time_slice(scrub_jobs.start_scrub("a test"))
    heal(us)
    with us.entered():
        assert HealingItem.objects.update(attempts=ATTEMPTS_MAX, next_attempt_at=NEVER)

    assert "Abort the open uploads that have lost a part: photos/film." in findings(us)


def test_wrong_bytes_are_neither_served_nor_stored(mirrored, monkeypatch):
    us, _ = mirrored
    read = body_reads.read_body_range

    def read_wrongly(*span, asks_regions=True):
        return read(*span) if asks_regions else iter([b"x" * span[3]])

    monkeypatch.setattr(body_reads, "read_body_range", read_wrongly)
    files(us)[0].unlink()
    assert us.get("photos/key") == 500
    assert us.s3(ALICE, "GET", "/photos/key", headers={"range": "bytes=0-9"}).status == 500
    heal(us)
    assert files(us) == []


def test_mirror_serves_only_its_own_buckets_to_its_own_region(mirrored, new_region):
    us, eu = mirrored
    pair(us, ap := new_region(AP))
    for region in mirrored:
        assert region.put("private") == region.put("private/key", large(region.region)) == 200
    replicate(us, eu)
    assert (ask_by_hash(eu, us, TEXT), ask_by_hash(ap, us, TEXT)) == (TEXT, "")
    assert ask_by_hash(eu, us, large(us.region)) == ask_by_hash(us, eu, large(EU)) == ""
    us.api("POST", f"mirrors/{EU}/leave-out", {"bucket": "photos"})
    assert ask_by_hash(eu, us, TEXT) == ""


def test_rule_serves_nothing_that_it_withholds_or_transforms(sites, network):
    us, eu = sites
    assert us.put("logs") == us.put("logs/key", large("log")) == 200
    assert us.put("photos/public/key", large("public")) == 200
    add_rule(us, "photos", filter={"prefix": "public/"})
    add_rule(us, "logs", transforms=[{"kind": "recompress", "encoding": "gzip"}])
    answers = [ask_by_hash(eu, us, text) for text in (large("public"), TEXT, large("log"))]
    assert answers == [large("public"), "", ""]
    rot(us)
    before = network.requests
    assert (us.get("photos/key"), network.requests) == (500, before)


def test_object_whose_tag_no_longer_matches_is_not_served(sites):
    us, eu = sites
    add_rule(us, "photos", filter={"tags": {"copy": "yes"}})
    for value, expected in (("yes", TEXT), ("no", "")):
        tags = (
            f"<Tagging><TagSet><Tag><Key>copy</Key><Value>{value}</Value></Tag></TagSet></Tagging>"
        )
        assert us.put("photos/key", tags, {"tagging": ""}) == 200
        assert ask_by_hash(eu, us, TEXT) == expected


def test_bandwidth_limit_holds_back_jobs_but_not_clients(mirrored, monkeypatch):
    us, eu = mirrored
    monkeypatch.setattr(throttling, "meter", throttling.Meter())
    text = TEXT * 30
    assert us.put("photos/large", text) == 200
    us.api("PUT", "bandwidth", {"scope": "region", "name": EU, "bytes_per_second": 1024})
    assert ask_by_hash(eu, us, text, "&paced=1") == text
    with pytest.raises(PeerRefused, match="bandwidth limit"):
        ask_by_hash(eu, us, text, "&paced=1")
    assert ask_by_hash(eu, us, text) == text


def test_region_gets_back_its_own_bytes_that_a_private_object_had_first(sites):
    us, eu = sites
    assert eu.put("private") == eu.put("private/key", TEXT) == 200
    add_rule(us, "photos")
    replicate(us, eu)
    assert eu.get("photos/key") == ask_by_hash(us, eu, TEXT) == TEXT


def test_hash_that_0_5_0_took_without_its_bytes_never_gives_them(sites):
    us, eu = sites
    add_rule(us, "photos")
    replicate(us, eu)
    with eu.entered():
        name = f"{us.region}/{sha256(TEXT.encode()).hexdigest()}"
        write_register(unproven_bodies.UNPROVEN, name, {}, author=us.region)
    assert ask_by_hash(us, eu, TEXT) == ""


def test_standby_serves_an_object_whose_bytes_a_deleted_one_had(mirrored):
    us, eu = mirrored
    assert us.delete("photos/key") == 204
    replicate(us, eu)
    assert ask_by_hash(us, eu, TEXT) == ""

    assert us.put("photos/again", TEXT) == 200
    replicate(us, eu)
    rot(us)

    assert us.get("photos/again") == TEXT


@pytest.mark.parametrize("loser", [0, 1])
def test_write_that_only_a_conflict_keeps_is_fetched_back(sites, loser):
    mirror(*sites, writes="both")
    replicate(*sites)
    leave_only_in_a_conflict(*sites, "photos/twice")
    region = sites[loser]
    rot(region)

    with region.entered():
        run_time_slice(scrub_jobs.start_scrub("a test"))
    heal(region)

    assert (TEXT * 2).encode() in [path.read_bytes() for path in files(region)]


def test_conflict_is_no_longer_served_once_its_bucket_is_left_out(sites):
    us, eu = sites
    mirror(us, eu, writes="both")
    replicate(us, eu)
    leave_only_in_a_conflict(us, eu, "photos/twice")
    assert ask_by_hash(eu, us, TEXT * 2) == TEXT * 2

    us.api("POST", f"mirrors/{EU}/leave-out", {"bucket": "photos"})

    assert ask_by_hash(eu, us, TEXT * 2) == ""


@pytest.mark.parametrize("new_owner", ["alice", "bob"])
def test_rule_of_a_bucket_that_was_made_again_serves_no_conflict_of_the_old_one(
    sites, new_region, new_owner
):
    us, eu = sites
    pair(us, ap := new_region(AP))
    assert us.put("private") == 200
    mirror(us, ap, writes="both", include=["private"])
    leave_only_in_a_conflict(us, ap, "private/key")
    assert us.delete("private/key") == us.delete("private") == 204

    assert us.put("private", account=new_owner) == 200
    assert us.put("private/key", large("new"), account=new_owner) == 200
    add_rule(us, "private")

    assert ask_by_hash(eu, us, large("new")) == large("new")
    assert ask_by_hash(eu, us, TEXT * 2) == ""


def test_conflict_with_a_third_region_is_not_served(sites, new_region):
    us, eu = sites
    ap = new_region(AP)
    pair(eu, ap)
    assert eu.put("private") == 200
    mirror(eu, ap, writes="both", include=["private"])
    leave_only_in_a_conflict(eu, ap, "private/key")
    assert ask_by_hash(us, eu, TEXT * 2) == ""
