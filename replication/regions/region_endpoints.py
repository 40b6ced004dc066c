"""The endpoints with which regions pair, compare copies, fail over and report on each other."""

from typing import Any, NotRequired, TypedDict

from cluster.rpc import (
    ACKNOWLEDGED,
    EMPTY,
    JSON_OBJECT,
    MEMBERS_AND_REGIONS,
    Endpoint,
    Format,
    bytes_of,
    json_of,
    query_of,
    text_of,
)

INVITE_SCOPE = "invite"
_PAIRED = ("pair",)


class Addresses(TypedDict):
    endpoints: list[str]


class LastMirror(TypedDict):
    """The last mirror that the caller had with the called region; `id` is "" for none."""

    id: str
    since_ms: int
    is_active: bool
    was_main: bool


class PairRequest(Addresses):
    region: str
    last_mirror: NotRequired[LastMirror]
    uses_tls: NotRequired[bool]
    shares: NotRequired[Any]


class SealedKey(TypedDict):
    key: str


class PairAnswer(Addresses, SealedKey):
    region: NotRequired[str]
    shares: NotRequired[Any]


CHECK_INVITATION = Endpoint(
    "GET",
    "/_cluster/pair",
    request=EMPTY,
    answer=json_of(Addresses),
    timeout_seconds=10.0,
    scopes=(INVITE_SCOPE,),
)
PAIR = Endpoint(
    "POST",
    "/_cluster/pair",
    request=json_of(PairRequest),
    answer=json_of(PairAnswer),
    timeout_seconds=10.0,
    scopes=(INVITE_SCOPE,),
)
NEXT_KEY = Endpoint(
    "POST",
    "/_cluster/pair/key",
    request=json_of(SealedKey),
    answer=ACKNOWLEDGED,
    timeout_seconds=10.0,
    scopes=_PAIRED,
)
SHARES = Endpoint(
    "POST",
    "/_cluster/pair/shares",
    request=JSON_OBJECT,
    answer=JSON_OBJECT,
    timeout_seconds=10.0,
    scopes=_PAIRED,
)


class PermissionAnswer(TypedDict):
    refusal: str
    is_copy: bool


class RuleList(TypedDict):
    rules: list[Any]


class LinkList(TypedDict):
    """`nodes` has the number of nodes that are up, and of all nodes."""

    nodes: tuple[int, int]
    links: Any
    read_through: NotRequired[list[str]]


class ContactAnswer(TypedDict):
    """The responding node's view of the calling region; `nodes` is as in `LinkList`."""

    reaches_caller: bool
    has_paused: bool
    has_worker: bool
    nodes: tuple[int, int]
    has_objects_at_risk: NotRequired[bool]
    has_parked_changes: NotRequired[bool]


class StrategyQuery(TypedDict):
    bucket: str


_FREE_BYTES: Format[int | None] = text_of().converted(
    lambda text: int(text) if text else None, lambda count: "" if count is None else str(count)
)
COPIES = Endpoint(
    "POST",
    "/_cluster/copies",
    request=JSON_OBJECT,
    answer=JSON_OBJECT,
    timeout_seconds=60.0,
    scopes=_PAIRED,
)
PERMISSION = Endpoint(
    "POST",
    "/_cluster/permission",
    request=JSON_OBJECT,
    answer=json_of(PermissionAnswer),
    timeout_seconds=3.0,
    scopes=_PAIRED,
)
SPACE = Endpoint(
    "GET",
    "/_cluster/space",
    request=EMPTY,
    answer=_FREE_BYTES,
    timeout_seconds=2.0,
    scopes=MEMBERS_AND_REGIONS,
)
RULES = Endpoint("GET", "/_cluster/rules", request=EMPTY, answer=json_of(RuleList), scopes=_PAIRED)
LINKS = Endpoint("GET", "/_cluster/links", request=EMPTY, answer=json_of(LinkList), scopes=_PAIRED)
CONTACT = Endpoint(
    "GET", "/_cluster/contact", request=EMPTY, answer=json_of(ContactAnswer), scopes=_PAIRED
)
STRATEGY = Endpoint(
    "GET",
    "/_cluster/strategy",
    request=query_of(StrategyQuery),
    answer=text_of("application/json"),
    timeout_seconds=2.0,
)
TRACE = Endpoint(
    "POST",
    "/_cluster/trace",
    request=JSON_OBJECT,
    answer=JSON_OBJECT,
    timeout_seconds=2.0,
    scopes=MEMBERS_AND_REGIONS,
)


class DrillStep(TypedDict):
    bucket: str
    action: str


class BucketReports(TypedDict):
    buckets: list[Any]


FAILOVER = Endpoint(
    "POST",
    "/_cluster/failover",
    request=JSON_OBJECT,
    answer=JSON_OBJECT,
    timeout_seconds=10.0,
    scopes=_PAIRED,
)
DRILL = Endpoint(
    "POST",
    "/_cluster/failover/drill",
    request=json_of(DrillStep),
    answer=JSON_OBJECT,
    timeout_seconds=10.0,
    scopes=_PAIRED,
)


class TakeOverRequest(TypedDict):
    author: str


class BucketDigests(TypedDict):
    """With `bodies`, a bucket is equal only if the region also has the bodies of its objects."""

    digests: dict[str, str]
    bodies: NotRequired[bool]


class EqualBuckets(TypedDict):
    equal: list[str]


BUCKET_DIGESTS = Endpoint(
    "POST",
    "/_cluster/failover/digests",
    request=json_of(BucketDigests),
    answer=json_of(EqualBuckets),
    timeout_seconds=30.0,
    scopes=_PAIRED,
)
# The receiver exchanges reports with the sender twice before it answers.
TAKE_OVER = Endpoint(
    "POST",
    "/_cluster/failover/take-over",
    request=json_of(TakeOverRequest),
    answer=JSON_OBJECT,
    timeout_seconds=25.0,
    scopes=_PAIRED,
)
# The request is the name of the other region.
NODE_REPORTS = Endpoint(
    "POST", "/_cluster/failover/node", request=text_of(), answer=json_of(BucketReports)
)


class Offer(TypedDict):
    buckets: list[Any]


class ForwardedOffer(Offer):
    region: str


class EntryRequest(TypedDict):
    bucket: str
    key: str
    version_id: str | None


class EntryAnswer(TypedDict):
    event: dict[str, Any]
    bucket: NotRequired[dict[str, Any]]
    is_being_copied: bool


class PieceRequest(EntryRequest):
    dot: tuple[int, int]
    data_key: str
    start: int
    length: int


class LagQuery(TypedDict, total=False):
    region: str


# A rule's bucket at the destination, its lag in seconds (None if unknown), and its target.
RuleLag = tuple[str, float | None, float]
_LAGS = json_of(list[RuleLag])
_ENTRY = json_of(EntryAnswer)
_ENTRY_OR_EMPTY: Format[EntryAnswer | None] = Format(
    lambda entry: b"" if entry is None else _ENTRY.encode(entry),
    lambda data: _ENTRY.decode(data) if data else None,
)
FORWARD_OFFER = Endpoint(
    "POST", "/_cluster/read/offered", request=json_of(ForwardedOffer), answer=EMPTY
)
NODE_LAG = Endpoint(
    "GET", "/_cluster/lag/node", request=query_of(LagQuery), answer=_LAGS, timeout_seconds=2.0
)

# These are encrypted: call and serve them through `read_through.region_requests`.
OFFER = Endpoint(
    "POST",
    "/_cluster/read/offer",
    request=json_of(Offer),
    answer=EMPTY,
    timeout_seconds=3.0,
    scopes=_PAIRED,
)
READ_ENTRY = Endpoint(
    "POST",
    "/_cluster/read/entry",
    request=json_of(EntryRequest),
    answer=_ENTRY_OR_EMPTY,
    timeout_seconds=3.0,
    scopes=_PAIRED,
)
READ_PIECE = Endpoint(
    "POST",
    "/_cluster/read/piece",
    request=json_of(PieceRequest),
    answer=bytes_of("application/octet-stream"),
    timeout_seconds=15.0,
    scopes=_PAIRED,
)
REGION_LAG = Endpoint(
    "POST", "/_cluster/lag", request=JSON_OBJECT, answer=_LAGS, timeout_seconds=3.0, scopes=_PAIRED
)


class SettingSummaries(TypedDict):
    """By scope and name, the fields of a `share_differences.Summary`."""

    scopes: dict[str, dict[str, tuple[str, int, int, str, bool, str]]]


class SettingNames(TypedDict):
    names: dict[str, list[str]]
    nonce: NotRequired[str]


SETTING_SUMMARIES = Endpoint(
    "POST",
    "/_cluster/pair/summaries",
    request=JSON_OBJECT,
    answer=json_of(SettingSummaries),
    timeout_seconds=10.0,
    scopes=_PAIRED,
)
RESEND_SETTINGS = Endpoint(
    "POST",
    "/_cluster/pair/resend",
    request=json_of(SettingNames),
    answer=EMPTY,
    timeout_seconds=30.0,
    scopes=_PAIRED,
)
