"""What visitors do: each request relies on the one before it, which another node answered.

Any request may make its node catch up, which hides a fault of the next one. So each kind of
request has a change of its own just before it.
"""

import json
from functools import partial

from tests.faults.chaos.history import ABSENT, etag_of
from tests.faults.chaos.one_store import sights
from tests.faults.chaos.one_store.evidence import Sight
from tests.faults.chaos.workload import VERSIONING_ON

TAGGING = [("tagging", "")]
IF_ABSENT = {"If-None-Match": "*"}


def write_and_delete(visitor, view=sights.read):
    for change in (visitor.put, visitor.put, visitor.delete):
        change()
        visitor.look(visitor.path, view)


def change_without_reading(visitor):
    for second in (visitor.delete, visitor.put):
        visitor.put()
        second()
        visitor.look(visitor.path, sights.read)


def _change_tags(visitor, subject, view, **where):
    for value in ("red", "blue"):
        tag = f"<Tag><Key>colour</Key><Value>{value}</Value></Tag>"
        body = f"<Tagging><TagSet>{tag}</TagSet></Tagging>".encode()
        visitor.send("PUT", query=TAGGING, body=body, **where)
        visitor.note(subject, value)
        visitor.look(subject, view)
    visitor.send("DELETE", query=TAGGING, **where)
    visitor.note(subject, ABSENT)
    visitor.look(subject, view)


def tag(visitor):
    visitor.put()
    visitor.put()
    _change_tags(visitor, f"the tags of {visitor.path}", sights.object_tags)
    visitor.look(visitor.path, sights.read)


def change_access(visitor):
    subject = f"the access to {visitor.path}"
    visitor.put()
    for access in ("public-read", "private"):
        visitor.send("PUT", query=[("acl", "")], headers={"x-amz-acl": access})
        visitor.note(subject, access)
        visitor.look(subject, sights.access_list)


def _begin_upload(visitor):
    return sights.text_of(visitor.send("POST", query=[("uploads", "")]), "UploadId")


def _send_part(visitor, upload_id):
    """Return the value of the upload with this part, and the request that completes it."""
    body, query = visitor.new_body(), [("uploadId", upload_id)]
    etag = visitor.send("PUT", query=[("partNumber", "1"), *query], body=body).etag
    part = f"<Part><PartNumber>1</PartNumber><ETag>{etag}</ETag></Part>"
    parts = f"<CompleteMultipartUpload>{part}</CompleteMultipartUpload>".encode()
    return etag_of(body), "POST", {"query": query, "body": parts}


def upload(visitor):
    upload_id = _begin_upload(visitor)
    _send_part(visitor, upload_id)
    value, method, request = _send_part(visitor, upload_id)
    visitor.send(method, **request)
    visitor.note(visitor.path, value)
    visitor.look(visitor.path, sights.read)


def abort_upload(visitor):
    uploads, parts = f"the uploads of {visitor.path}", f"the parts of {visitor.path}"
    upload_id = _begin_upload(visitor)
    query = [("uploadId", upload_id)]

    def part_listing(visitor, node):
        return sights.text_of(visitor.ask(node, "GET", query=query), "Part/ETag")

    visitor.note(uploads, upload_id)
    visitor.look(uploads, sights.upload_listing)
    visitor.note(parts, _send_part(visitor, upload_id)[0])
    visitor.look(parts, part_listing)
    visitor.send("DELETE", query=query)
    visitor.note(uploads, ABSENT)
    visitor.look(uploads, sights.upload_listing)


def create_and_delete_bucket(visitor):
    visitor.bucket = visitor.key
    for view in (sights.bucket_head, sights.bucket_listing):
        for method, value in (("PUT", sights.THERE), ("DELETE", ABSENT)):
            visitor.send(method, key="")
            visitor.note(visitor.bucket, value)
            visitor.look(visitor.bucket, view)


def fill_and_empty_bucket(visitor):
    visitor.bucket = visitor.key
    # The second bucket of a name is another one, and a write must not go to the first.
    for _ in range(2):
        visitor.send("PUT", key="")
        visitor.put()
        visitor.send("DELETE", key="", expected=(409,))
        visitor.delete()
        visitor.send("DELETE", key="")
    visitor.send("PUT", expected=(404,))


def change_bucket_settings(visitor):
    visitor.bucket = visitor.key
    visitor.send("PUT", key="")
    _change_tags(visitor, f"the tags of {visitor.bucket}", sights.bucket_tags, key="")
    subject = f"the versioning of {visitor.bucket}"
    visitor.send("PUT", key="", query=[("versioning", "")], body=VERSIONING_ON)
    visitor.note(subject, "on")
    shown = "off" if visitor.put().version_id in (None, "null") else "on"
    visitor.history.append(Sight(subject, visitor.node, shown, "write"))


def deny_by_policy(visitor):
    visitor.bucket = visitor.key
    visitor.send("PUT", key="")
    denial = {"Effect": "Deny", "Principal": "*", "Resource": f"arn:aws:s3:::{visitor.path}"}
    for method, action in (("PUT", "s3:PutObject"), ("GET", "s3:GetObject")):
        policy = {"Version": "2012-10-17", "Statement": [denial | {"Action": action}]}
        visitor.send("PUT", key="", query=[("policy", "")], body=json.dumps(policy).encode())
        visitor.send(method, expected=(403,))
        visitor.send("DELETE", key="", query=[("policy", "")])
        visitor.send(method)


def write_on_conditions(visitor):
    first = visitor.put(headers=IF_ABSENT)
    visitor.send("PUT", headers=IF_ABSENT, expected=(412,))
    visitor.put(headers={"If-Match": first.etag})
    visitor.send("PUT", headers={"If-Match": first.etag}, expected=(412,))
    visitor.delete()
    visitor.put(headers=IF_ABSENT)
    visitor.look(visitor.path, sights.read)


def _race_puts(visitor, condition):
    bodies = {node: visitor.new_body() for node in visitor.nodes}
    visitor.race(condition, {n: (etag_of(b), "PUT", {"body": b}) for n, b in bodies.items()})
    visitor.look(visitor.path, sights.read)


def race_to_create(visitor):
    _race_puts(visitor, IF_ABSENT)
    visitor.delete()
    _race_puts(visitor, IF_ABSENT)


def race_to_replace(visitor):
    _race_puts(visitor, {"If-Match": visitor.put().etag})
    _race_puts(visitor, {"If-Match": visitor.send("HEAD").etag})


def race_to_complete(visitor):
    uploads = {node: _send_part(visitor, _begin_upload(visitor)) for node in visitor.nodes}
    visitor.race(IF_ABSENT, uploads)
    visitor.look(visitor.path, sights.read)


OBJECT_VIEWS = (sights.read, sights.head, sights.listing, sights.version_listing, sights.copy)
RACES = (race_to_create, race_to_replace, race_to_complete)
STORIES = (
    *(partial(write_and_delete, view=view) for view in OBJECT_VIEWS),
    change_without_reading,
    tag,
    change_access,
    upload,
    abort_upload,
    create_and_delete_bucket,
    fill_and_empty_bucket,
    change_bucket_settings,
    deny_by_policy,
    write_on_conditions,
    *RACES,
)
