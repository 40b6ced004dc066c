"""Uploads in parts. Each request goes to another node, and an upload may span accidents."""

import re
from contextlib import suppress
from dataclasses import dataclass

from tests.life import s3_users
from tests.life.feature_kit import NotNow, at_rest, client_episode, episode, only_if, step
from tests.life.model import Place, Write
from tests.life.s3_users import Body, ask, balanced, is_promised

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


def _answered(life, node, reply):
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
        etag = _answered(life, node, reply).headers["etag"]
        begun.parts += f"<Part><PartNumber>{number}</PartNumber><ETag>{etag}</ETag></Part>"
    life.state(Uploads)[place] = begun


@step
def complete_upload(life, via, bucket, key):
    place, node = Place(bucket, key), balanced(life, via)
    begun = only_if(life.state(Uploads).pop(place, None))
    document = f"<CompleteMultipartUpload>{begun.parts}</CompleteMultipartUpload>".encode()

    def send():
        return ask(life, node, "POST", place, begun.query, body=document)

    only_if(not begun.witness.is_in_doubt)
    _answered(life, node, s3_users.record(life, node, place, begun.body, send))


@step
def upload(life, via, bucket, key, size):
    begin_upload(life, via, bucket, key, size)
    complete_upload(life, via + 2, bucket, key)


def forget_all(life):
    """Uploads stay at their site, and are in no backup."""
    life.state(Uploads).clear()


def abort_all(life, node, bucket):
    reply = ask(life, node, "GET", Place(bucket, ""), {"uploads": ""})
    for key, name in re.findall("<Key>(.*?)</Key><UploadId>(.*?)<", reply.body.decode()):
        ask(life, node, "DELETE", Place(bucket, key), {"uploadId": name})
    for place in [one for one in life.state(Uploads) if one.bucket == bucket]:
        del life.state(Uploads)[place]


@client_episode(weight=2)
def uploading(lot):
    name, bucket = lot.one("upload", "begin_upload"), lot.one("plain", "versions", "sealed")
    return [f"{name} {lot.number(5)} {bucket} {lot.one(*'cd')} {lot.one('small', 'large')}"]


@episode()
def an_upload_of_two_parts(lot):
    place = f"{lot.one('plain', 'sealed')} parts"
    return [f"begin_upload 1 {place} {PART_BYTES}", lot.pause(), f"complete_upload 2 {place}"]


@at_rest
def open_uploads_can_be_completed(life):
    for via, place in enumerate(list(life.state(Uploads))):
        with suppress(NotNow):
            complete_upload(life, via, place.bucket, place.key)
