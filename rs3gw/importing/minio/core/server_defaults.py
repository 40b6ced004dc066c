"""Turns MinIO's server-wide settings for encryption and CORS into settings of each bucket.

MinIO can encrypt all objects, and answer CORS requests, without any setting on the buckets. When
rs3gw takes over the drives of a stopped MinIO, it keeps that behaviour by giving each imported
bucket the equivalent S3 configuration.

The import handles a bucket's settings as files, in the format of MinIO's export of bucket metadata.
`volume_contents` builds the default files from `ENCRYPTION` and `cors_rule`, and `with_defaults`
adds them to the buckets.
"""

from collections.abc import Mapping
from xml.etree.ElementTree import Element, SubElement, tostring

# The settings of one bucket: the content of each file by its name, such as "cors.xml".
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
    """Return the settings files of each bucket, by the bucket's name, with the defaults added.

    A bucket's own file wins over the default of the same name, unless the own file is empty.
    """
    return {
        name: {**files, **{file: data for file, data in defaults.items() if not files.get(file)}}
        for name, files in buckets.items()
    }
