"""Draws the keys, sizes and headers of objects, with a bias towards the unusual."""

import base64
import hashlib
import zlib
from urllib.parse import quote, urlencode

KIB, MIB = 2**10, 2**20
PLAIN_KEYS = ("a.txt", "home/a", "home/b/c", "home-b", "public/index.html", "public/x/y/z")
ODD_KEYS = (
    "folder/",
    "home/b/",
    "with space/ and + plus ",
    "percent%2Fand%zz",
    "ä/日本語/🙂",
    "a\u0308 decomposed",
    "<xml>&\"quotes'",
    "question?hash#semi;=,",
    "back\\slash*[star]",
    "tab\there",
    ".hidden/...",
    "null",
    "part.1",
    "CASE",
    "case",
    "long/" + "n" * 255 + "/" + "é" * 120,
)
# MinIO stores the second key inside the folder of the first, and then does not list it.
NESTED_KEYS = ("outer", "outer/inner")


def on_the_wire(text):
    return text.encode().decode("latin-1")


HEADER_VALUES = {
    "content-type": ("image/png", "text/plain; charset=ISO-8859-1", "Text/HTML", "odd"),
    "cache-control": ("no-cache", "max-age=60,  public"),
    "content-disposition": (
        "inline",
        on_the_wire('attachment; filename="Übersicht €.pdf"'),
        'attachment; filename="r\xe9sum\xe9.pdf"',
        "attachment; filename*=UTF-8''%e2%82%ac.txt",
    ),
    "content-encoding": ("gzip", "identity", "br, gzip"),
    "content-language": ("de", "en-GB, fr"),
    "expires": ("Wed, 21 Oct 2048 07:28:00 GMT",),
    "x-amz-website-redirect-location": ("/elsewhere",),
    "x-amz-meta-camera": ("x", "two  spaces", "a=b; c,d", "v" * 900),
    "x-amz-meta-name": (on_the_wire("Zoë 日本"), "caf\xe9", "=?UTF-8?B?w6Q=?=", "%C3%A4"),
    "x-amz-meta-odd_name.1": ("1", ""),
}
ENCRYPTION = "x-amz-server-side-encryption"
SSE_S3, SSE_KMS = {ENCRYPTION: "AES256"}, {ENCRYPTION: "aws:kms"}
TAGS = {"a": "b", "empty": "", "with space": "x y+z", "path/to:k": "a=b@c", "Case": "Value"}


def draw_keys(rng):
    """Return a few keys, so that operations often meet on the same one."""
    keys = [*rng.sample(PLAIN_KEYS, 3), *rng.sample(ODD_KEYS, 4)]
    return keys + list(NESTED_KEYS) * (rng.random() < 0.2)


def draw_size(rng, data_shards):
    """Return a size, often next to one at which MinIO changes how it stores an object.

    Shards lie inside the metadata up to 128 KiB, or 16 KiB with versioning. The cipher works on
    packets of 64 KiB, and the erasure code on blocks of 1 MiB.
    """
    kind = rng.random()
    if kind < 0.25:
        return rng.choice([0, 0, 1, 2, data_shards, data_shards + 1])
    if kind < 0.6:
        return rng.randrange(3, 9000)
    borders = [16 * KIB * data_shards, 64 * KIB, 128 * KIB, 128 * KIB * data_shards, MIB, 2 * MIB]
    return rng.choice(borders) + rng.choice([-1, 0, 1, rng.randrange(-999, 999)])


def draw_body(rng, size):
    """Some bodies are all zeros, so that their shards are equal to each other."""
    return bytes(size) if rng.random() < 0.05 else rng.randbytes(size)


def draw_tags(rng):
    return dict(rng.sample(sorted(TAGS.items()), rng.randint(1, 3)))


def draw_retention(rng):
    fraction = rng.choice(["", ".000", ".250"])
    until = f"20{rng.randint(60, 99)}-02-03T04:05:06{fraction}Z"
    return rng.choice(["GOVERNANCE", "COMPLIANCE"]), until


def draw_metadata(rng):
    names = rng.sample(sorted(HEADER_VALUES), rng.choice([0, 1, 1, 2, 4]))
    return {name: rng.choice(HEADER_VALUES[name]) for name in names}


def draw_encryption(rng):
    return rng.choice([SSE_S3, SSE_S3, SSE_KMS, SSE_KMS | {f"{ENCRYPTION}-aws-kms-key-id": "key"}])


def draw_headers(rng, *, has_locks):
    """Return the headers of a request that creates an object."""
    headers = draw_metadata(rng)
    if rng.random() < 0.25:
        headers["x-amz-tagging"] = urlencode(draw_tags(rng), quote_via=quote)
    if rng.random() < 0.2:
        headers |= draw_encryption(rng)
    if rng.random() < 0.2:
        headers["x-amz-storage-class"] = rng.choice(["STANDARD", "REDUCED_REDUNDANCY"])
    if has_locks and rng.random() < 0.3:
        names = ("x-amz-object-lock-mode", "x-amz-object-lock-retain-until-date")
        headers |= zip(names, draw_retention(rng), strict=True)
    if has_locks and rng.random() < 0.2:
        headers["x-amz-object-lock-legal-hold"] = rng.choice(["ON", "OFF"])
    return headers


def draw_checksum_name(rng):
    return rng.choice(["", "", "", "crc32", "sha1", "sha256"])


def checksum_header(name, body):
    """Return the header with the body's MD5, or with the additional checksum `name`."""
    if name == "crc32":
        digest = zlib.crc32(body).to_bytes(4)
    else:
        digest = hashlib.new(name or "md5", body).digest()
    return {f"x-amz-checksum-{name}" if name else "content-md5": base64.b64encode(digest).decode()}
