"""What a standby does with each changing route. Words in capitals are filled in when sent."""

import re

from tests.helpers.team_members import PASSWORD
from tests.integration.replication.regions.mirrors.mirrored_regions import US

API, PAGE = "/api/buckets/files", "/admin/buckets"
KEY = "/api/encryption-keys/alice/pay/"
TAGGING = "<Tagging><TagSet><Tag><Key>a</Key><Value>b</Value></Tag></TagSet></Tagging>"
RULE = {"name": "copy", "region": US, "destination_bucket": "more"}
MOVE = {"name": "moved", "to_folder": "", "to_bucket": "files"}
# Valid requests, in an order in which the main region takes them all. Staff are refused these too.
OF_OBJECTS = [
    ("PUT", f"{API}/object/content/?key=new", "text"),
    ("PUT", f"{API}/object/tags/?key=a", {"tags": {"a": "b"}}),
    ("PATCH", f"{API}/object/?key=a", {"content_type": "a/b"}),
    ("POST", f"{PAGE}/object/?bucket=files&key=a", {"action": "headers", "content_type": "a/c"}),
    ("POST", f"{API}/object/restore/", {"key": "a", "version_id": "OLDER"}),
    ("DELETE", f"{API}/object/?key=new", {}),
    ("POST", f"{API}/move/", {"prefix": "x/", "to_prefix": "y/"}),
    ("POST", f"{API}/delete-objects/", {"prefix": "x/"}),
    ("POST", f"{API}/restore/", {"since": "EARLIER"}),
    ("POST", f"{API}/empty/", {"prefix": "x/"}),
    ("POST", f"{PAGE}/new-folder/?bucket=files", {"name": "folder"}),
    ("POST", f"{PAGE}/object/?bucket=files&key=a", {"action": "restore", "version": "OLDER"}),
    ("POST", f"{PAGE}/move/?bucket=files&key=b", MOVE),
    ("POST", f"{PAGE}/restore/?bucket=files", {"what": "since", "moment": "EARLIER"}),
    ("POST", f"{PAGE}/history/?bucket=files&at=NOW", {"object": "a", "confirmed": "yes"}),
    ("POST", f"{PAGE}/empty/?bucket=files&prefix=x/", {}),
    ("POST", f"{PAGE}/delete-objects/?bucket=files&key=a", {"confirmed": "yes"}),
    ("POST", "/api/buckets/", {"name": "by-rest"}),
]
# Staff may change these at a standby; see docs/reference/mirrors.md.
OF_BUCKETS = [
    ("POST", f"{PAGE}/new/", {"name": "by-page", "team": "alice"}),
    ("PUT", f"{API}/settings/tagging/", {"document": TAGGING}),
    ("POST", f"{PAGE}/setting/?bucket=files&name=tagging", {"tags": "c=d"}),
    ("PUT", f"{API}/history/", {"days": 3}),
    ("DELETE", "/api/buckets/empty/", {}),
]
# They would need a third region to succeed.
OF_RULES = [
    ("POST", "/api/rules/", {**RULE, "bucket": "files"}),
    ("PUT", "/api/rules/own/", {**RULE, "name": "own", "bucket": "files"}),
    ("PATCH", "/api/rules/own/", {"is_enabled": True}),
    ("DELETE", "/api/rules/own/", {}),
    ("POST", f"{PAGE}/rule/?bucket=files", RULE),
]
# They need lifecycle rules with work to do.
OF_LIFECYCLE = [
    ("POST", f"{API}/lifecycle/run/", {}),
    ("POST", f"{PAGE}/lifecycle/run/?bucket=files", {}),
]
# Staff may do these at a standby too.
OF_TEAMS = [
    ("POST", "/api/access-keys/", {}),
    ("POST", "/api/access-keys/ADASKEY/rotate/", {}),
    ("POST", "/admin/my-keys/", {"team": "alice"}),
    (
        "POST",
        "/admin/my-keys/applications/",
        {"name": "a", "buckets": "files", "access": "read-only"},
    ),
    ("PUT", "/api/teams/alice/members/bob", {"role": "reader", "password": PASSWORD}),
    ("POST", "/admin/teams/member/?team=alice&member=wes", {"role": "owner"}),
    ("POST", "/api/encryption-keys/", {"account": "alice", "name": "by-rest"}),
    ("POST", "/admin/encryption-keys/", {"account": "alice", "name": "by-page"}),
    ("PATCH", KEY, {"aliases": ["other"]}),
    ("POST", f"{KEY}rotate/", {}),
    ("POST", "/admin/encryption-keys/key/?account=alice&name=pay", {"action": "rotate"}),
]
# They need a disabled key, or a region that has been the main one for three days.
OF_KEYS = [
    ("POST", f"{KEY}enable/", {}),
    ("POST", f"{KEY}deletion/", {}),
    ("DELETE", f"{KEY}deletion/", {}),
]
OF_INVITING = [
    ("POST", "/api/teams/alice/invitations/", {"role": "reader"}),
    ("POST", "/admin/teams/invite/?team=alice", {"role": "reader", "lifetime_days": 1}),
]
# With an invitation and a paused job from the time when the standby was the main region.
OF_EARLIER = [
    ("POST", "/api/invitations/accept/", {"code": "CODE"}),
    ("POST", "/api/invitations/sign-up/", {"code": "CODE", "username": "x", "password": PASSWORD}),
    ("POST", "/admin/account/invitation/?code=CODE", {}),
    ("POST", "/api/jobs/delete:files/resume/", {}),
    ("POST", f"{PAGE}/job/?name=delete:files", {"control": "resume"}),
]
OF_STAFF = [
    ("POST", "/api/backups/restore-objects", {"bucket": "files"}),
    ("POST", f"{PAGE}/restore-from-backup/?bucket=files", {}),
    ("POST", "/api/config/apply", {"configuration": {"buckets": {"by-file": {}}}}),
    ("POST", "/admin/storage/bucket/add/", {"name": "by-staff", "owner": "alice"}),
    ("POST", "/api/imports/", {"bucket": "files", "region": "cloud", "source_bucket": "files"}),
]
# Why the other routes that admit members need no refusal; patterns of method and path.
WITHOUT_REFUSAL = {
    "they only read": r"POST /admin/(jsi18n/|search/|usage/|buckets/|inner/|settings/|tasks/)?"
    r"|POST /admin/(diagnosis|docs|docs/files|undelivered)/"
    r"|POST /api/(docs/|files/)?"
    r"|POST .*/(preview|presign|space|space/next|download|choose|find|folder-sizes|browse)/",
    "they take access away": r"DELETE /api/(access-keys|teams)/.*|POST /admin/teams/leave/"
    r"|POST /api/encryption-keys/.*/disable/",
    "they stop a job": r"POST /api/jobs/files/(cancel|pause)/",
    "people must be able to log in": r"\w+ /(api/tokens|admin/password_change)/.*",
    "members are refused in any region": r"PATCH /api/(access-keys|buckets)/files/"
    r"|POST /api/(jobs|teams|rules/files/[\w-]+)/",
}
# Staff operate a standby: below these paths they change settings, nodes and logins, but no objects.
OPERATED_BY_STAFF = re.compile(
    r"""/(api|admin)/(
    access | access-keys | account | alert-channels | alerts | audit | auth | autocomplete
    | backups | bandwidth | checklist | cluster | comparisons | config | confirmation | conflicts
    | deliveries | disks | drills | events | evictions | failover | failures | files | grants
    | held-changes | held-deletes | imports | lanes | limits | links | login | mail-server | minio
    | mirrors | move-from-minio | newcomers | nodes? | notification-targets | notifications
    | openings | outage | parked | pause | people | protection | quarantine | r | refusals | regions
    | replication | resume | s3 | s3-groups | s3-policies | s3-sessions | s3-users | storage
    | storage-classes | teams/new | test-object | token | trace | unknown-files | week | work
    | buckets/files/(backpressure | conflict-resolution | consistency | delete-guard)
    | buckets/(open | close) | encryption-keys/test | rehearsal | instances | takeover
    | undelivered/give-up
    )/""",
    re.VERBOSE,
)
