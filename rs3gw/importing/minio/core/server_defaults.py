"""Turns the settings that MinIO has for all buckets into settings of each bucket.

MinIO can encrypt all objects and answer CORS requests by server-wide settings. A takeover of its
drives keeps that behaviour by giving each imported bucket the equivalent S3 configuration.
"""

from collections.abc import Mapping
from xml.etree.ElementTree import Element, SubElement, tostring

# The settings of one bucket: the content of each file by its name in MinIO's bucket export.
Files = Mapping[str, bytes]
# The S3 configuration that makes a bucket encrypt new objects with SSE-S3.
ENCRYPTION = (
    b"<ServerSideEncryptionConfiguration><Rule><ApplyServerSideEncryptionByDefault>"
    b"<SSEAlgorithm>AES256</SSEAlgorithm>"
    b"</ApplyServerSideEncryptionByDefault></Rule></ServerSideEncryptionConfiguration>"
)
_METHODS = ("GET", "HEAD", "PUT", "POST", "DELETE")


def cors_rule(origins: str) -> bytes:
    """Return a CORS document that allows all requests from these comma-separated origins."""
    document = Element("CORSConfiguration")
    rule = SubElement(document, "CORSRule")
    for origin in origins.replace(",", " ").split():
        SubElement(rule, "AllowedOrigin").text = origin
    for method in _METHODS:
        SubElement(rule, "AllowedMethod").text = method
    SubElement(rule, "AllowedHeader").text = "*"
    SubElement(rule, "ExposeHeader").text = "ETag"
    return tostring(document, encoding="unicode").encode()


def with_defaults(buckets: Mapping[str, Files], defaults: Files) -> dict[str, Files]:
    """Return each bucket's settings files, with a default in place of a missing or empty file."""
    return {
        name: {**files, **{file: data for file, data in defaults.items() if not files.get(file)}}
        for name, files in buckets.items()
    }
