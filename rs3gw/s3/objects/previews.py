"""Previews of objects in the admin. No object is ever rendered as a web page."""

import mimetypes
import re

from rs3gw.bodies import body_reads
from rs3gw.common.errors import Rs3gwError
from rs3gw.s3.encryption import CUSTOMER_KIND
from rs3gw.storage.core.objects import Entry

PDF = "application/pdf"
TEXT_BYTES_MAX = 64 * 1024
_MEDIA = re.compile(rf"image/(avif|bmp|gif|jpeg|png|svg\+xml|webp)|(audio|video)/[a-z0-9.-]+|{PDF}")


def media_type(entry: Entry) -> str:
    """Return the type of a picture, sound, video or PDF file; "" for anything else."""
    stored = entry.headers.content_type.partition(";")[0].strip().lower()
    if stored.endswith("/octet-stream"):
        stored = mimetypes.guess_type(f"file.{entry.key.rpartition('.')[2][:8]}")[0] or ""
    return stored if _MEDIA.fullmatch(stored) else ""


def preview_of(entry: Entry) -> dict[str, object]:
    """Return the `kind` of a preview and, for a text, its beginning; {} if there is no preview."""
    is_sealed = entry.headers.encryption.get("alg") == CUSTOMER_KIND
    if entry.is_delete_marker or is_sealed or not entry.size_bytes:
        return {}
    if media := media_type(entry):
        return {"kind": "pdf" if media == PDF else media.partition("/")[0]}
    try:
        data = b"".join(body_reads.open_body(entry, 0, min(entry.size_bytes, TEXT_BYTES_MAX)))
    except (Rs3gwError, OSError) as error:
        return {"problem": str(error)}
    text = data.decode(errors="replace")
    if "\0" in text or text.count("\ufffd") > len(text) / 10:
        return {}
    return {"kind": "text", "text": text, "is_cut": entry.size_bytes > len(data)}
