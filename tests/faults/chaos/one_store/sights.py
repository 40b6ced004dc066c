"""The requests by which a visitor sees a value at a node. Each returns "" for nothing."""

import xml.etree.ElementTree as ET

from tests.faults.chaos.history import ABSENT, etag_of

THERE = "there"
MAYBE = (200, 404)


def text_of(answer, path):
    """Return the texts at a path of an XML answer, with spaces between them."""
    if answer.status != 200:
        return ABSENT
    found = ET.fromstring(answer.body).iterfind("{*}" + path.replace("/", "/{*}"))
    return " ".join(element.text.strip('"') for element in found)


def read(visitor, node):
    answer = visitor.ask(node, "GET", expected=MAYBE)
    return etag_of(answer.body) if answer.status == 200 else ABSENT


def head(visitor, node):
    return visitor.ask(node, "HEAD", expected=MAYBE).etag


def _of_prefix(visitor, node, argument):
    return visitor.ask(node, "GET", key="", query=[argument, ("prefix", visitor.key)])


def listing(visitor, node):
    return text_of(_of_prefix(visitor, node, ("list-type", "2")), "Contents/ETag")


def version_listing(visitor, node):
    return text_of(_of_prefix(visitor, node, ("versions", "")), "Version[{*}IsLatest='true']/ETag")


def upload_listing(visitor, node):
    return text_of(_of_prefix(visitor, node, ("uploads", "")), "Upload/UploadId")


def copy(visitor, node):
    source = {"x-amz-copy-source": visitor.path}
    answer = visitor.ask(node, "PUT", key=f"copy-of-{visitor.key}", headers=source, expected=MAYBE)
    return text_of(answer, "ETag")


def object_tags(visitor, node):
    return text_of(visitor.ask(node, "GET", query=[("tagging", "")]), "TagSet/Tag/Value")


def access_list(visitor, node):
    is_public = b"AllUsers" in visitor.ask(node, "GET", query=[("acl", "")]).body
    return "public-read" if is_public else "private"


def bucket_head(visitor, node):
    return THERE if visitor.ask(node, "HEAD", key="", expected=MAYBE).status == 200 else ABSENT


def bucket_listing(visitor, node):
    names = text_of(visitor.ask(node, "GET", bucket="", key=""), "Buckets/Bucket/Name")
    return THERE if visitor.bucket in names.split() else ABSENT


def bucket_tags(visitor, node):
    answer = visitor.ask(node, "GET", key="", query=[("tagging", "")], expected=MAYBE)
    return text_of(answer, "TagSet/Tag/Value")
