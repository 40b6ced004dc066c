"""Sample policies, and clients that show what a policy allows."""

import json

from botocore.exceptions import ClientError

from rs3gw.s3.accounts import access_keys
from tests.integration.s3.in_process import client_with


def policy(action, resource="*", effect="Allow", **more):
    statement = {"Effect": effect, "Action": action, "Resource": resource, **more}
    return json.dumps({"Version": "2012-10-17", "Statement": [statement]})


READ, WRITE, EVERYTHING = policy("s3:GetObject"), policy("s3:PutObject"), policy("s3:*")


def outcome(call, **arguments):
    try:
        call(**arguments)
    except ClientError as error:
        return error.response["Error"]["Code"]
    return "ok"


def allowed(s3):
    """Return what a client may do with photos/cat."""
    calls = {"read": s3.get_object, "write": s3.put_object}
    found = {name: outcome(call, Bucket="photos", Key="cat") for name, call in calls.items()}
    assert set(found.values()) <= {"ok", "AccessDenied"}
    return {name for name in found if found[name] == "ok"}


def client_of(owner, **more):
    key, secret = access_keys.create_access_key(owner=owner, **more)
    return client_with(key.access_key_id, secret)
