"""Writes, reads, copies and deletes."""

from dataclasses import replace

from tests.life import s3_users
from tests.life.feature_kit import client_episode, only_if, step
from tests.life.model import Place
from tests.life.s3_users import SIZES, TAGS, Buckets, ask, balanced, is_promised, new_body


def some_place(lot):
    return f"{lot.number(5)} {lot.one(*Buckets().owners)} {lot.one(*'abcd')}"


@step
def put(life, via, bucket, key, size):
    node = balanced(life, via)
    reply = s3_users.put_object(life, node, Place(bucket, key), new_body(life, bucket, size))
    assert reply or not is_promised(life, node), f"refused: {node} answers a write with {reply}"


@step
def get(life, via, bucket, key):
    node, place = balanced(life, via), Place(bucket, key)
    found = s3_users.read_object(life, node, place)
    if is_promised(life, node):
        s3_users.require_possible(life, node, place, found)


@step
def get_range(life, via, bucket, key, start):
    place, headers = Place(bucket, key), {"range": f"bytes={start}-{2 * start}"}
    reply = only_if(ask(life, balanced(life, via), "GET", place, headers=headers))
    parts = [one.data[start : 2 * start + 1] for one in life.model.ever_written(place) if one]
    assert reply.body in parts, f"wrong bytes: {place} from byte {start}"


@step
def delete(life, via, bucket, key):
    s3_users.delete_object(life, balanced(life, via), Place(bucket, key))


@step
def delete_in_batch(life, via, bucket, key):
    node, document = balanced(life, via), f"<Delete><Object><Key>{key}</Key></Object></Delete>"

    def send():
        reply = ask(life, node, "POST", Place(bucket, ""), {"delete": ""}, body=document.encode())
        return replace(reply, status=500) if reply and b"<Error>" in reply.body else reply

    s3_users.record(life, node, Place(bucket, key), None, send)


@step
def copy(life, via, bucket, key, to_bucket, to_key):
    node, source, place = balanced(life, via), Place(bucket, key), Place(to_bucket, to_key)
    head = only_if(ask(life, node, "HEAD", source))
    size_bytes = int(head.headers["content-length"])
    body = next(
        one for one in life.model.ever_written(source) if one and len(one.data) == size_bytes
    )
    headers = {"x-amz-copy-source": f"/{bucket}/{key}"}
    headers["x-amz-copy-source-if-match"] = head.headers["etag"]
    s3_users.record(life, node, place, body, lambda: ask(life, node, "PUT", place, headers=headers))


@step
def change_attribute(life, via, bucket, key, how):
    """It may bring back no bytes that another node has replaced or deleted meanwhile."""
    node, place = balanced(life, via), Place(bucket, key)
    if how == "acl":
        ask(life, node, "PUT", place, {"acl": ""}, headers={"x-amz-acl": "private"})
    elif how == "admin":
        node.rest("PUT", f"buckets/{bucket}/object/tags/?key={key}", tags={"by": "admin"})
    else:
        ask(life, node, "PUT", place, {"tagging": ""}, body=TAGS.format(life.step_count).encode())


@client_episode(weight=2)
def changing_attributes(lot):
    return [f"change_attribute {some_place(lot)} {lot.one('tags', 'tags', 'admin', 'acl')}"]


@client_episode(weight=8)
def writing(lot):
    place = some_place(lot)
    return [f"put {place} {lot.one(*SIZES, 'large', 'same')}", f"get {lot.number(5)}{place[1:]}"]


@client_episode(weight=2)
def reading(lot):
    return [f"get {some_place(lot)}", f"get_range {some_place(lot)} {lot.one(7, 30_000, 290_000)}"]


@client_episode(weight=3)
def deleting(lot):
    return [f"{lot.one('delete', 'delete', 'delete_in_batch')} {some_place(lot)}"]


@client_episode(weight=2)
def copying(lot):
    source, target = lot.one(("plain", "versions"), ("versions", "plain"), ("sealed", "sealed"))
    return [f"copy {lot.number(5)} {source} {lot.one(*'abc')} {target} d"]
