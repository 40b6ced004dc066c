"""Makes two regions share bodies, and lets one region ask the other for a body by its hash."""

from hashlib import sha256

from replication.regions.lost_bodies import body_sources
from rs3gw.bodies import region_bodies
from rs3gw.bodies.core import encrypted_streams
from rs3gw.bodies.core.body_spans import Span
from rs3gw.bodies.transfers.stream_encoding import link_keys
from tests.integration.replication.regions.mirrors.mirrored_regions import EU
from tests.integration.replication.regions.mirrors.regions_with_disks import replicate

TEXT = "".join(map(str, range(8000)))


def add_rule(region, bucket, **options):
    region.api("POST", "rules/", {"name": bucket, "bucket": bucket, "region": EU, **options})


def ask_by_hash(caller, server, text, query=""):
    """Return what a region answers to a request for the body with this text."""
    span = Span(sha256(text.encode()).hexdigest(), len(text), 0, len(text))
    with caller.entered():
        client = next(body_sources.nodes_to_try(server.region))
        with client.open_stream(f"{region_bodies.PATH}?spans={span.name}{query}") as stream:
            keys = link_keys(server.region)
            chunks = encrypted_streams.decode(stream, about=span.name, keys=keys, needs_key=True)
            return b"".join(chunks).decode()


def leave_only_in_a_conflict(first, second, path):
    """Let both regions write a key at once, the first one `TEXT * 2`, and then replace it."""
    assert first.put(path, TEXT * 2) == second.put(path, "other") == 200
    replicate(first, second)
    assert first.put(path, "later") == 200
    replicate(first, second)
