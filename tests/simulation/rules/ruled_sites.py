"""Simulated regions and a real MinIO, as their clients and admins reach them."""

import logging
import secrets
from xml.etree.ElementTree import fromstring

from botocore.exceptions import ClientError, EndpointConnectionError
from django.conf import settings

from rs3gw.common import clock
from tests.faults.crash.client import SECRET_KEY
from tests.helpers.minio_server import ROOT_USER
from tests.simulation.regions.mirror_life.scheduled_nodes import SUBNETS, TICK_SECONDS, Line, Node
from tests.simulation.regions.sites import SECRET, US, key_of
from tests.simulation.rules.rule_stories import KEYS, MINIO

BUCKET, TAG_NAME, META = "photos", "colour", "x-amz-meta-"
VERSIONING = "<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>"


class Lines(Line):
    """No other region reaches those in `cut`, and these reach no other."""

    def __init__(self):
        super().__init__()
        self.cut = set()

    def connect(self, address, **_):
        [region] = (name for name, subnet in SUBNETS.items() if address.startswith(subnet))
        if region != settings.RS3GW_REGION and self.cut & {region, settings.RS3GW_REGION}:
            raise ConnectionRefusedError("The line is cut.")
        return super().connect(address)

    def guard_endpoint(self, make_request):
        """Wrap the method of botocore that sends a request and repeats it."""

        def make_request_unless_cut(endpoint, *request):
            if Node.running and MINIO in self.cut:
                raise EndpointConnectionError(endpoint_url=endpoint.host)
            return make_request(endpoint, *request)

        return make_request_unless_cut


class LoggedBugs(logging.Handler):
    """Collects the errors that nodes log with a traceback."""

    def __init__(self):
        super().__init__(logging.ERROR)
        self.found = []

    def emit(self, record):
        if record.exc_info:
            self.found.append(self.format(record))


def ask(node, method, key="", query=None, **more):
    return node.s3(key_of("root"), method, f"/{BUCKET}/{key}".removesuffix("/"), query, **more)


def must(node, *request, **more):
    answer = ask(node, *request, **more)
    assert answer.status < 300, f"refused: {node.name} answers {request} with {answer.body}"
    return answer


def naming(version_id):
    return {} if version_id == "null" else {"versionId": version_id}


def listing(node):
    """Return the key and id of each version, and whether it is a delete marker."""
    answer = ask(node, "GET", "", {"versions": ""})
    if answer.code == "NoSuchBucket":
        return []
    assert answer.status == 200, f"refused: {node.name} answers a listing with {answer.body}"
    return [
        (row.findtext("{*}Key"), row.findtext("{*}VersionId"), row.tag.endswith("Marker"))
        for row in fromstring(answer.body)
        if row.tag.endswith(("}Version", "}DeleteMarker"))
    ]


class Sites:
    """Workers run only in `tick`, so nothing changes between a status and the reading after it."""

    def __init__(self, layout, lines, minio, directory, cleanup):
        self.lines, self._minio, self.nodes = lines, minio, {}
        self._directory, self._cleanup = directory, cleanup
        for region in dict.fromkeys(name for route in layout.routes for name in route):
            if region != MINIO:
                self._start_region(region, layout.node_count if region == US else 1)
        must(self.up(US)[0], "PUT")
        if layout.has_versions:
            must(self.up(US)[0], "PUT", "", {"versioning": ""}, body=VERSIONING)
        for source, destination in layout.routes:
            self._connect(self.up(source)[0], destination)
            if source != US:
                # A rule needs its bucket.
                must(self.up(source)[0], "PUT")
                if layout.has_versions:
                    must(self.up(source)[0], "PUT", "", {"versioning": ""}, body=VERSIONING)
        self.tick()

    def _start_region(self, region, node_count):
        secret, nodes = secrets.token_hex(32), self.nodes.setdefault(region, [])
        for number in range(1, node_count + 1):
            node = Node(region, number, secret, self._directory / f"{region}-{number}", nodes)
            self._cleanup.callback(node.database.close)
            nodes.append(node)
            self.lines.sites[node.host] = node
            node.start()
            node.create_admin()
            for _ in range(2 * (number > 1)):
                self.tick()
        key = {"owner": "root", "access_key_id": key_of("root"), "secret_key": SECRET}
        nodes[0].api("POST", "access-keys/", key)

    def _connect(self, node, destination):
        if destination == MINIO:
            self._minio.mc(f"rb --force old/{BUCKET}", check=False)
            keys = {"access_key": ROOT_USER, "secret_key": SECRET_KEY}
            endpoint = {"name": MINIO, "kind": "s3", "endpoints": [self._minio.url]}
            node.api("POST", "regions/", endpoint | keys)
        else:
            token = node.api("POST", "regions/invite")["token"]
            self.up(destination)[0].api("POST", "regions/pair", {"token": token})

    def up(self, region):
        return [node for node in self.nodes[region] if node.host in self.lines.sites]

    def tick(self, first=()):
        clock.sleep(TICK_SECONDS)
        for node in dict.fromkeys([*first, *(one for name in self.nodes for one in self.up(name))]):
            node.tick()

    def read(self, destination):
        """Yield each version's key and id, and its bytes, tag and metadata unless it is a marker.

        Of MinIO, these are the current objects.
        """
        if destination == MINIO:
            yield from self._read_minio()
            return
        [node] = self.nodes[destination]
        for key, version_id, is_marker in listing(node):
            yield key, version_id, None if is_marker else _read_object(node, key, version_id)

    def _read_minio(self):
        s3 = self._minio.s3
        for key in KEYS:
            try:
                answer = s3.get_object(Bucket=BUCKET, Key=key)
            except ClientError as error:
                if error.response["Error"]["Code"] not in ("NoSuchKey", "NoSuchBucket"):
                    raise
                continue
            body, tag = answer["Body"].read(), ""
            if answer.get("TagCount"):
                [tag] = (
                    row["Value"] for row in s3.get_object_tagging(Bucket=BUCKET, Key=key)["TagSet"]
                )
            metadata = {n.lower(): value for n, value in answer["Metadata"].items()}
            del metadata["rs3gw-source"]
            yield key, "null", (body, tag, metadata)


def _read_object(node, key, version_id):
    answer, tag = must(node, "GET", key, naming(version_id)), ""
    headers = {name.lower(): value for name, value in answer.headers.items()}
    if "x-amz-tagging-count" in headers:
        tags = must(node, "GET", key, {"tagging": ""} | naming(version_id))
        tag = fromstring(tags.body).findtext(".//{*}Value")
    metadata = {n.removeprefix(META): value for n, value in headers.items() if n.startswith(META)}
    return answer.body, tag, metadata
