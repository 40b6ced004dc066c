"""Chooses the requests whose answers are compared. None of them changes anything."""

from dataclasses import dataclass
from enum import Enum, auto

from tests.helpers.minio_server import ROOT_USER
from tests.integration.importing.minio.oracle.drawn_values import MIB, checksum_header
from tests.integration.importing.minio.oracle.minio_session import BUCKETS, LOCKED, PLAIN
from tests.integration.importing.minio.oracle.signed_requests import ANONYMOUS, Request

SETTINGS = ("versioning", "object-lock", "encryption", "tagging", "lifecycle")
UNKNOWN_VERSION = "00000000-0000-4000-8000-000000000001"


class Kind(Enum):
    """What is compared of a response."""

    LISTING = auto()
    DOCUMENT = auto()
    OBJECT = auto()
    ACCESS = auto()


@dataclass(frozen=True)
class Question:
    kind: Kind
    request: Request


def draw_questions(session):
    """Return the questions for a running MinIO, which is asked what versions it has.

    Listings come first, because the node copies a small object when a client reads it.
    """
    questions, readable = [Question(Kind.LISTING, Request("GET"))], []
    for bucket in BUCKETS:
        questions += (Question(Kind.LISTING, one) for one in _listings(session.rng, bucket))
        settings = (Request("GET", bucket, query={name: ""}) for name in SETTINGS)
        questions += (Question(Kind.DOCUMENT, one) for one in settings)
    for (bucket, key), known in session.versions.items():
        for query in (
            {},
            *({"versionId": one} for one in _version_ids(session, bucket, key, known)),
        ):
            head = session.ask(Request("HEAD", bucket, key, query))
            questions += _about_version(session.rng, (bucket, key, query), head)
            readable += [(bucket, key, query)] if head.is_ok else []
    requests = _access_checks(session.rng, readable)
    for user in (ANONYMOUS, ROOT_USER, *session.users, *session.service_accounts):
        questions += (Question(Kind.ACCESS, Request(*one, user=user)) for one in requests)
    return questions


def full_listing(bucket, *, of_versions):
    form = {"versions": ""} if of_versions else {"list-type": 2}
    return Request("GET", bucket, query=form | {"encoding-type": "url"})


def _listings(rng, bucket):
    yield full_listing(bucket, of_versions=False)
    yield full_listing(bucket, of_versions=True)
    for form in ({}, {"list-type": 2}, {"versions": ""}):
        prefix = rng.choice(["", "", "home", "home/", "synced/", "p"])
        query = {"prefix": prefix, "max-keys": rng.choice([2, 5, 1000]), "encoding-type": "url"}
        yield Request("GET", bucket, query=form | query | rng.choice([{}, {"delimiter": "/"}]))


def _version_ids(session, bucket, key, known):
    """Return the ids that MinIO lists for a key, and those it has given out, deleted or not."""
    query = {"versions": "", "prefix": key}
    listed = session.ask(Request("GET", bucket, query=query)).xml()
    found = [row.findtext("VersionId") for row in listed if row.findtext("Key") == key]
    return [] if bucket == PLAIN else list(dict.fromkeys([*known, *found]))


def _about_version(rng, place, head):
    bucket, key, query = place
    yield Question(Kind.OBJECT, Request("HEAD", *place))
    if head.is_ok and (size := int(head.headers["content-length"])):
        first = rng.choice([0, rng.randrange(size), max(0, min(size, MIB) - 2), size - 1])
        span = rng.choice([f"{first}-", f"{first}-{first + rng.randrange(70_000)}", "-3"])
        yield Question(Kind.OBJECT, Request("GET", *place, {"range": f"bytes={span}"}))
    if head.is_ok and "-" in (etag := head.headers.get("etag", "").strip('"')):
        number = rng.randint(1, int(etag.partition("-")[2]))
        yield Question(Kind.OBJECT, Request("GET", bucket, key, query | {"partNumber": number}))
    yield Question(Kind.OBJECT, Request("GET", *place))
    if head.is_ok:
        for name in ("tagging", *(("retention", "legal-hold") if bucket == LOCKED else ())):
            yield Question(Kind.DOCUMENT, Request("GET", bucket, key, query | {name: ""}))


def _access_checks(rng, readable):
    """Return the arguments of requests that show what a user may do.

    The uploads have a wrong MD5 and the deletes name nothing that exists, so a server that allows
    them still changes nothing.
    """
    wrong_md5, checks = checksum_header("", b"other bytes"), []
    for bucket in BUCKETS:
        absent = f"{rng.choice(['home', 'public', 'ann'])}/absent.txt"
        version = {} if bucket == PLAIN else {"versionId": UNKNOWN_VERSION}
        checks += [
            ("GET", bucket, "", rng.choice([{"list-type": 2}, {"versions": ""}]) | {"max-keys": 1}),
            ("GET", bucket, "", {"policy": ""}),
            ("PUT", bucket, absent, {}, wrong_md5, b"bytes"),
            ("DELETE", bucket, absent, version),
        ]
    for bucket, key, query in rng.sample(readable, min(8, len(readable))):
        is_for_tags = rng.random() < 0.25
        more = {"tagging": ""} if is_for_tags else {}
        checks.append(("GET", bucket, key, query | more, {} if more else {"range": "bytes=0-0"}))
    return checks
