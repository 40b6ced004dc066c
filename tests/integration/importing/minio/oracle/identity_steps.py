"""Random changes of users, groups, policies and service accounts. Steps take a `Session`."""

import json

from tests.faults.crash.client import SECRET_KEY
from tests.helpers.minio_server import ROOT_USER
from tests.integration.importing.minio.oracle.minio_session import BUCKETS, IDENTITIES
from tests.integration.importing.minio.oracle.signed_requests import OPERATOR

USER_NAMES = ("ann", "first.last@example.com", "root", "home", "Backup_2", "bob", "ci-job", "a+b")
GROUP_NAMES = ("team", "guests")
BUILT_IN_POLICIES = ("readonly", "readwrite", "writeonly", "diagnostics")
OBJECT_ACTIONS = (
    ["s3:GetObject"],
    ["s3:PutObject"],
    ["s3:GetObject", "s3:PutObject", "s3:DeleteObject"],
    ["s3:DeleteObject", "s3:DeleteObjectVersion"],
    ["s3:GetObject", "s3:GetObjectTagging"],
)
BUCKET_ACTIONS = (["s3:ListBucket", "s3:ListBucketVersions"], ["s3:GetBucketPolicy"])


def draw_statement(rng, effect, buckets):
    bucket, kind = rng.choice(buckets), rng.random()
    if kind < 0.2:
        actions, resources = ["s3:*"], [bucket, f"{bucket}/*"]
    elif kind < 0.45:
        actions, resources = rng.choice(BUCKET_ACTIONS), [bucket]
    else:
        keys = rng.choice(["*", "*", "home/*", "public/*", "*.txt", "${aws:username}/*"])
        actions, resources = rng.choice(OBJECT_ACTIONS), [f"{bucket}/{keys}"]
    names = [f"arn:aws:s3:::{resource}" for resource in resources]
    return {"Effect": effect, "Action": actions, "Resource": names}


def create_identities(session):
    """Create the operator and a few of each kind, for the other steps to change."""
    session.mc(IDENTITIES, f"admin user add old {OPERATOR} {SECRET_KEY}")
    session.mc(IDENTITIES, f"admin policy attach old consoleAdmin --user {OPERATOR}")
    write_policy(session), write_policy(session)
    for _ in range(3):
        add_user(session)
    join_group(session)
    add_service_account(session, ROOT_USER), add_service_account(session)


def write_policy(session):
    """Create a policy, or replace one."""
    name = f"policy-{session.rng.randrange(3)}"
    session.mc(IDENTITIES, f"admin policy create old {name} {_draw_policy_file(session)}")
    _remember(session.policies, name)


def add_user(session):
    """Create a user, perhaps under the name of one that was removed."""
    name = session.rng.choice(USER_NAMES)
    session.mc(IDENTITIES, f"admin user add old {name} {SECRET_KEY}")
    _remember(session.users, name)
    _attach_policy(session, f"--user {name}")


def join_group(session):
    group, user = session.rng.choice(GROUP_NAMES), session.rng.choice(session.users)
    _try(session, f"admin group add old {group} {user}")
    _remember(session.groups, group)
    _attach_policy(session, f"--group {group}")


def add_service_account(session, parent=None):
    name, parent = (
        f"key-{len(session.service_accounts)}",
        parent or session.rng.choice(session.users),
    )
    limit = f" --policy {_draw_policy_file(session)}" if session.rng.random() < 0.5 else ""
    keys = f"--access-key {name} --secret-key {SECRET_KEY}"
    _try(session, f"admin user svcacct add old {parent} {keys}{limit}")
    session.service_accounts[name] = parent


def change_access(session):
    """Take access away in one of the ways that MinIO has, or give it back."""
    rng = session.rng
    user, group = rng.choice(session.users), rng.choice(session.groups)
    key, switch = rng.choice([*session.service_accounts]), rng.choice(["disable"] * 3 + ["enable"])
    lines = [
        f"admin user {switch} old {user}",
        f"admin user svcacct {switch} old {key}",
        f"admin group {switch} old {group}",
        f"admin user remove old {user}",
        f"admin user svcacct remove old {key}",
        f"admin group remove old {group} {user}",
        f"admin policy detach old {rng.choice(session.policies)} --user {user}",
        f"admin policy remove old {rng.choice(session.policies)}",
    ]
    _try(session, rng.choices(lines, weights=[3, 3, 2, 1, 1, 1, 1, 1])[0])


def members_of_disabled_groups(session):
    """Ask MinIO which users are in a disabled group."""
    lines = (f"admin group info --json old {name}" for name in session.groups)
    groups = [json.loads(session.minio.mc(line, check=False)) for line in lines]
    disabled = [group for group in groups if group.get("groupStatus") == "disabled"]
    return {user for group in disabled for user in group.get("members", [])}


def _attach_policy(session, holder):
    name = session.rng.choice([*session.policies * 3, *BUILT_IN_POLICIES])
    _try(session, f"admin policy attach old {name} {holder}")


def _draw_policy_file(session):
    rng = session.rng
    effects = ["Allow", "Allow", *rng.choices(["Allow", "Deny"], k=rng.randint(0, 2))]
    statements = [draw_statement(rng, effect, [*BUCKETS, "*", "*"]) for effect in effects]
    session.note(IDENTITIES, f"policy.json is {json.dumps(statements)}")
    return session.minio.policy_file(*statements)


def _try(session, line):
    """Run a command that MinIO refuses if an earlier step has removed what it names."""
    session.mc(IDENTITIES, line, check=False)


def _remember(names, name):
    if name not in names:
        names.append(name)
