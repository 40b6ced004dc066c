"""XML of S3 requests and responses.

Requests are read by a parser that refuses document types, so there are no entities to expand, and
that is only given bodies of a bounded size. Responses are written as text: a page of a thousand
keys by f-strings costs a fifth of what a tree does.
"""

import re
from collections.abc import Iterable, Mapping
from dataclasses import dataclass
from urllib.parse import quote
from xml.etree.ElementTree import Element, ParseError, XMLParser
from xml.sax.saxutils import escape

from rs3gw.s3.core.conditional_requests import DeleteConditions
from rs3gw.s3.core.errors import FORBIDDEN, S3Error

NAMESPACE = "http://s3.amazonaws.com/doc/2006-03-01/"
HEAD = '<?xml version="1.0" encoding="UTF-8"?>\n'
DELETE_KEYS_MAX = 1000
PARTS_MAX = 10_000
OBJECT_TAGS_MAX = 10
BUCKET_TAGS_MAX = 50
# Characters that percent-encoding does not change.
_PLAIN = re.compile(r"[A-Za-z0-9_.~/*-]*")
# Most texts need no escaping, which one search finds out.
_SPECIAL = re.compile(f'{FORBIDDEN.pattern[:-1]}&<>"\r]')


def parse(body: bytes) -> Element:
    """Return the root of a small XML document, with names without namespaces."""
    if b"\0" in body:
        # In UTF-16, the next test would not find a document type.
        raise S3Error("MalformedXML", "The XML must be UTF-8.")
    if b"<!" in body.replace(b"<!--", b""):
        raise S3Error("MalformedXML", "DOCTYPE declarations and CDATA sections are not allowed.")
    if body.lstrip().startswith((b"{", b"[")):
        raise S3Error("MalformedXML", "This is JSON. Write the document as S3's XML.")
    parser = XMLParser()  # noqa: S314  (document types are refused above)
    try:
        parser.feed(body)
        root = parser.close()
    except (ParseError, ValueError) as error:
        raise S3Error("MalformedXML", f"The XML cannot be read: {error}") from None
    if not isinstance(root, Element):
        raise S3Error("MalformedXML", "The XML is empty.")
    for element in root.iter():
        element.tag = element.tag.rpartition("}")[2]
    return root


def malformed() -> S3Error:
    """Return S3's error for a document that does not fit its schema."""
    return S3Error(
        "MalformedXML",
        "The XML you provided was not well-formed or did not validate against our schema",
    )


def children(element: Element, names: str, *, repeated: Iterable[str] = ()) -> dict[str, Element]:
    """Return the children of an element by name; refuse unknown and repeated ones.

    Args:
        names: The names that it may have, separated by blanks.
        repeated: Names that may occur more than once; the last element is returned.
    """
    found: dict[str, Element] = {}
    for child in element:
        if child.tag not in names.split() or (child.tag in found and child.tag not in repeated):
            raise malformed()
        found[child.tag] = child
    return found


def expect_root(root: Element, name: str) -> None:
    """Refuse a document with another root element."""
    if root.tag != name:
        raise S3Error("MalformedXML", f"The document must be a {name}.")


def _required_text(element: Element, name: str) -> str:
    found = element.findtext(name)
    if found is None:
        raise S3Error("MalformedXML", f"{element.tag} lacks {name}.")
    return found


@dataclass(frozen=True, slots=True)
class CompletedPart:
    """A part of a CompleteMultipartUpload; its ETag has no quotes."""

    number: int
    etag: str
    checksums: Mapping[str, str]


def parse_complete(body: bytes) -> list[CompletedPart]:
    root = parse(body)
    # Early releases of the SDK for JavaScript, version 3, use the name of the structure.
    if root.tag != "CompletedMultipartUpload":
        expect_root(root, "CompleteMultipartUpload")
    parts = root.findall("Part")
    numbers = [_required_text(part, "PartNumber").strip() for part in parts]
    if not 1 <= len(parts) <= PARTS_MAX or not all(n.isdecimal() and len(n) < 9 for n in numbers):
        raise S3Error("MalformedXML", f"Specify 1 to {PARTS_MAX} parts by their numbers.")
    return [
        CompletedPart(
            int(number), _required_text(part, "ETag").strip().strip('"'), _parse_checksums(part)
        )
        for number, part in zip(numbers, parts, strict=True)
    ]


def _parse_checksums(part: Element) -> dict[str, str]:
    return {
        element.tag.removeprefix("Checksum").lower(): value
        for element in part
        if element.tag.startswith("Checksum") and (value := (element.text or "").strip())
    }


@dataclass(frozen=True, slots=True)
class DeleteItem:
    key: str
    version_id: str | None
    conditions: DeleteConditions


def parse_delete(body: bytes) -> tuple[list[DeleteItem], bool]:
    root = parse(body)
    expect_root(root, "Delete")
    found = [
        DeleteItem(
            _required_text(item, "Key"),
            item.findtext("VersionId") or None,
            DeleteConditions(
                item.findtext("ETag"), item.findtext("LastModifiedTime"), item.findtext("Size")
            ),
        )
        for item in root.findall("Object")
    ]
    if not 1 <= len(found) <= DELETE_KEYS_MAX:
        raise S3Error("MalformedXML", f"Specify 1 to {DELETE_KEYS_MAX} objects.")
    return found, (root.findtext("Quiet") or "").strip().lower() == "true"


def parse_bucket(body: bytes, *, tags_max: int) -> tuple[str, dict[str, str]]:
    """Return location ("" for none) and tags of a CreateBucketConfiguration, which may be empty."""
    if not body.strip():
        return "", {}
    root = parse(body)
    expect_root(root, "CreateBucketConfiguration")
    location = (root.findtext("LocationConstraint") or "").strip()
    return location, _parse_tags(root.findall("Tags/Tag"), tags_max=tags_max)


def parse_versioning(body: bytes) -> str:
    root = parse(body)
    expect_root(root, "VersioningConfiguration")
    if (root.findtext("MfaDelete") or "Disabled").strip() != "Disabled":
        raise S3Error("NotImplemented", "Deleting with a second factor is not supported.")
    status = (root.findtext("Status") or "").strip()
    if status not in ("Enabled", "Suspended"):
        raise S3Error("MalformedXML", "The Status must be Enabled or Suspended.")
    return status


def parse_tagging(body: bytes, *, tags_max: int) -> dict[str, str]:
    root = parse(body)
    expect_root(root, "Tagging")
    return _parse_tags(root.findall("TagSet/Tag"), tags_max=tags_max)


def parse_resource_tags(body: bytes) -> dict[str, str]:
    root = parse(body)
    expect_root(root, "TagResourceRequest")
    return _parse_tags(root.findall("Tags/Tag"), tags_max=BUCKET_TAGS_MAX)


def _parse_tags(elements: Iterable[Element], *, tags_max: int) -> dict[str, str]:
    tags = [(_required_text(tag, "Key"), _required_text(tag, "Value")) for tag in elements]
    return check_new_tags(tags, tags_max=tags_max)


def check_new_tags(tags: Iterable[tuple[str, str]], *, tags_max: int) -> dict[str, str]:
    """Do `check_tags` for tags that will be stored: these may not use reserved keys."""
    found = check_tags(tags, tags_max=tags_max)
    if any(name.lower().startswith("aws:") for name in found):
        raise S3Error("InvalidTag", "Tag keys that begin with aws: are reserved.")
    return found


def check_tags(tags: Iterable[tuple[str, str]], *, tags_max: int) -> dict[str, str]:
    """Return the tags of an object, a bucket or a rule's filter; refuse invalid ones."""
    found: dict[str, str] = {}
    for name, value in tags:
        if name in found:
            raise S3Error("InvalidTag", "Cannot provide multiple Tags with the same key")
        if "\0" in name + value:
            raise S3Error("InvalidTag", "A tag must not contain a NUL character.")
        if not 1 <= len(name) <= 128 or len(value) > 256:
            raise S3Error("InvalidTag", "A tag's key has 1 to 128 characters, its value up to 256.")
        found[name] = value
    if len(found) > tags_max:
        raise S3Error("InvalidTag", f"There may be at most {tags_max} tags.")
    return found


def escape_text(value: str) -> str:
    """Escape a text; characters that XML cannot hold become U+FFFD."""
    if not _SPECIAL.search(value):
        return value
    return escape(FORBIDDEN.sub("\ufffd", value), {'"': "&quot;", "\r": "&#13;"})


def key_text(value: str, encoding_type: str) -> str:
    """Return a key for a listing: percent-encoded when the client asked for `url`."""
    if encoding_type == "url":
        return quote(value, safe="-_.~/*")
    return escape_text(value)


def key_texts(keys: list[str], encoding_type: str) -> list[str]:
    """Do `key_text` for many keys, at the cost of one when no key needs a change."""
    together = "".join(keys)
    is_plain = (
        _PLAIN.fullmatch(together) if encoding_type == "url" else escape_text(together) is together
    )
    return keys if is_plain else [key_text(key, encoding_type) for key in keys]


def key_tag(name: str, key: str, encoding_type: str) -> str:
    return f"<{name}>{key_text(key, encoding_type)}</{name}>"


def checksum_tags(checksums: Mapping[str, str]) -> str:
    """Return an element such as `ChecksumCRC32` for each checksum."""
    return "".join(tag(f"Checksum{name.upper()}", value) for name, value in checksums.items())


def tag(name: str, value: object) -> str:
    shown = str(value)
    return f"<{name}>{escape_text(shown) if _SPECIAL.search(shown) else shown}</{name}>"


def tags(**values: object) -> str:
    """Return one element for each value that is not None."""
    return "".join(tag(name, value) for name, value in values.items() if value is not None)


def element(name: str, *content: str) -> str:
    """Return an element around others; "" when there are none."""
    inner = "".join(content)
    return f"<{name}>{inner}</{name}>" if inner else ""


def status_element(name: str, is_enabled: bool | None) -> str:  # noqa: FBT001
    """Return an element with a Status; "" for None."""
    return "" if is_enabled is None else element(name, tag("Status", status_text(is_enabled)))


def status_text(is_enabled: bool) -> str:  # noqa: FBT001
    return "Enabled" if is_enabled else "Disabled"


def document(name: str, *content: str) -> bytes:
    inner = "".join(content)
    return f'{HEAD}<{name} xmlns="{NAMESPACE}">{inner}</{name}>'.encode("utf-8", "replace")


def tag_set(tags: Iterable[tuple[str, str]]) -> bytes:
    items = "".join(f"<Tag>{tag('Key', k)}{tag('Value', v)}</Tag>" for k, v in sorted(tags))
    return document("Tagging", f"<TagSet>{items}</TagSet>")
