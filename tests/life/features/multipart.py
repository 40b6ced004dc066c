"""Uploads in parts. Each request goes to another node, and an upload may span accidents."""

import re
from contextlib import suppress
from dataclasses import dataclass
from hashlib import md5

from tests.life import s3_users
from tests.life.feature_kit import NotNow, at_rest, client_episode, episode, only_if, step
from tests.life.features import busy_clients
from tests.life.model import Place, Write
from tests.life.s3_users import Body, Buckets, ask, balanced, is_promised

PART = "<Part><PartNumber>{}</PartNumber><ETag>{}</ETag></Part>"
PART_BYTES = 5 * 2**20


@dataclass
class Upload:
    """The model doubts `witness` when an accident may have taken the parts."""

    query: dict
    body: Body
    witness: Write
    parts: str = ""


class Uploads(dict):
    pass


def _answered(life, node, reply, witness=None):
    """After NoSuchUpload, a client gives up. During an accident, it must be told to retry."""
    is_denied = reply.text_of("Code") == "NoSuchUpload" and witness and not witness.is_in_doubt
    assert not is_denied, f"upload: {node} denies an upload that was acknowledged"
    assert reply or not is_promised(life, node), f"upload: {node} answers {reply}"
    return only_if(reply)


@step
def begin_upload(life, via, bucket, key, size):
    place, body, node = (
        Place(bucket, key),
        s3_users.new_body(life, bucket, size),
        balanced(life, via),
    )
    witness = life.model.witness()
    reply = ask(life, node, "POST", place, {"uploads": ""}, headers=s3_users.tags_of(body))
    begun = Upload({"uploadId": _answered(life, node, reply).text_of("UploadId")}, body, witness)
    for number, start in enumerate(range(0, body.size_bytes, PART_BYTES), 1):
        node, query = balanced(life, via + number), begun.query | {"partNumber": str(number)}
        reply = ask(life, node, "PUT", place, query, body=body.data[start : start + PART_BYTES])
        etag = _answered(life, node, reply, witness).headers["etag"]
        begun.parts += PART.format(number, etag)
    life.state(Uploads)[place] = begun


@step
def complete_upload(life, via, bucket, key):
    place, node = Place(bucket, key), balanced(life, via)
    begun = only_if(life.state(Uploads).pop(place, None))
    document = f"<CompleteMultipartUpload>{begun.parts}</CompleteMultipartUpload>".encode()

    def send():
        return ask(life, node, "POST", place, begun.query, body=document)

    only_if(not begun.witness.is_in_doubt)
    _answered(life, node, s3_users.record(life, node, place, begun.body, send), begun.witness)


@step
def upload(life, via, bucket, key, size):
    begin_upload(life, via, bucket, key, size)
    complete_upload(life, via + 2, bucket, key)


@step
def copy_as_part(life, via, key):
    """Begin an upload to `versions/d` whose only part is an object of `plain`."""
    node, place = balanced(life, via), Place("versions", "d")
    body = only_if(s3_users.read_object(life, node, Place("plain", key)))
    witness = life.model.witness()
    reply = ask(life, node, "POST", place, {"uploads": ""}, headers=s3_users.tags_of(body))
    query = {"uploadId": _answered(life, node, reply).text_of("UploadId")}
    source = {"x-amz-copy-source": f"/plain/{key}"}
    reply = only_if(ask(life, node, "PUT", place, query | {"partNumber": "1"}, headers=source))
    # Behind an accident, the source may have changed meanwhile.
    etag = md5(body.data).hexdigest()
    only_if(etag in reply.text_of("ETag"))
    life.state(Uploads)[place] = Upload(query, body, witness, PART.format(1, etag))


def forget_all(life):
    """Uploads stay at their site, and are in no backup."""
    busy_clients.stop_all(life)
    life.state(Uploads).clear()


def _open_uploads(life, node, bucket):
    reply = ask(life, node, "GET", Place(bucket, ""), {"uploads": ""})
    for key, name in re.findall("<Key>(.*?)</Key><UploadId>(.*?)<", reply.body.decode()):
        yield Place(bucket, key), {"uploadId": name}


def abort_named(life, node, advice):
    """Abort those that have lost a part, except one that was promised to survive."""
    safe = [one.query for one in life.state(Uploads).values() if not one.witness.is_in_doubt]
    for bucket in life.state(Buckets).owners:
        for place, query in _open_uploads(life, node, bucket):
            if str(place) in advice and query not in safe:
                ask(life, node, "DELETE", place, query)


def abort_all(life, node, bucket):
    for place, query in _open_uploads(life, node, bucket):
        ask(life, node, "DELETE", place, query)
    for place in [one for one in life.state(Uploads) if one.bucket == bucket]:
        del life.state(Uploads)[place]


@client_episode(weight=2)
def uploading(lot):
    name, bucket = lot.one("upload", "begin_upload"), lot.one("plain", "versions", "sealed")
    return [f"{name} {lot.number(5)} {bucket} {lot.one(*'cd')} {lot.one('small', 'large')}"]


@client_episode()
def copying_a_part(lot):
    key = lot.one(*"bc")
    return [f"copy_as_part {lot.number(5)} {key}", f"delete {lot.number(5)} plain {key}"]


@episode()
def an_upload_of_two_parts(lot):
    place = f"{lot.one('plain', 'sealed')} parts"
    return [f"begin_upload 1 {place} {PART_BYTES}", lot.pause(), f"complete_upload 2 {place}"]


@at_rest
def open_uploads_can_be_completed(life):
    for via, place in enumerate(list(life.state(Uploads))):
        with suppress(NotNow):
            complete_upload(life, via, place.bucket, place.key)
