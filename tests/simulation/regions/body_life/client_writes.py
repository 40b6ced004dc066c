"""Three ways in which the body of a client arrives, and two regions that stories write to."""

import random

import pytest

from rs3gw.s3.core.xml import parse
from rs3gw.storage.core.file_segments import SEGMENT_BYTES
from rs3gw.storage.core.pieces import CODED_BYTES_MIN, piece_of
from tests.simulation.bodies.with_pieces.true_protection import Found, failures_to_lose
from tests.simulation.regions.body_life.storage_nodes import hash_of
from tests.simulation.regions.sites import etag_of

# No payload is signed here, so a body of several segments is on the disks before its hash is known.
SIZES = {"small": CODED_BYTES_MIN + 1, "streamed": SEGMENT_BYTES + 99_999, "part": 700_001}
LONE_NODE, THREE_NODES = (4,), (2, 2, 2)
each_layout = pytest.mark.parametrize(
    "region", [LONE_NODE, THREE_NODES], indirect=True, ids=["1 node", "3 nodes"]
)
three_nodes = pytest.mark.parametrize("region", [THREE_NODES], indirect=True, ids=["3 nodes"])


class Write:
    """A body with new bytes, or with those of the write `like`. A part's upload begins at once."""

    def __init__(self, region, kind, *, node=None, like=None):
        self.region, self.kind, self.node = region, kind, node or region.up[0]
        self.key, self.status, self._upload = f"{kind}-{next(region.key_numbers)}", None, {}
        size_bytes = SIZES[kind]
        text = like.text if like else random.Random(self.key).randbytes(size_bytes // 2 + 1).hex()
        self.text = text[:size_bytes]
        self.data = self.text.encode()
        self.sha256 = hash_of(self.data)
        if kind == "part":
            answer = self._s3("POST", {"uploads": ""})
            self._upload = {"uploadId": parse(answer.body).findtext("UploadId")}

    def __repr__(self):
        return f"{self.key} at {self.node.name}: {self.status}, {self.places()}"

    def _s3(self, method, query=None, **named):
        return self.region.s3(method, self.key, query, node=self.node, **named)

    def try_to_send(self):
        query = self._upload and self._upload | {"partNumber": "1"}
        self.status = self._s3("PUT", query, body=self.text).status
        return self

    def send(self):
        assert self.try_to_send().status == 200, self
        return self

    def exists(self):
        if self._upload:
            return b"<Part>" in self._s3("GET", self._upload).body
        return self._s3("HEAD").status != 404

    def publish(self):
        """Complete the upload of a part, and count the object among those that must be readable."""
        if self._upload:
            part = f"<Part><PartNumber>1</PartNumber><ETag>{etag_of(self.text)}</ETag></Part>"
            document = f"<CompleteMultipartUpload>{part}</CompleteMultipartUpload>"
            answer = self._s3("POST", self._upload, body=document)
            assert b"<ETag>" in answer.body, (answer.body, self)
            self._upload = {}
        self.region.objects[self.key] = self.data
        return self

    def delete(self):
        assert self._s3("DELETE", self._upload).status == 204
        self.region.objects.pop(self.key, None)

    def is_readable(self, node=None):
        return self.region.s3("GET", self.key, node=node or self.node).body == self.data

    def files(self):
        return self.region.files_with(self.sha256)

    def places(self):
        """Return the name of the disk and the piece of each file."""
        return [(path.parents[3].name, str(piece_of(path.name))) for path in self.files()]

    def survives(self, unit="disk"):
        """Return how many of the unit `disk` or `node` may fail, whichever they are."""
        owners = {disk: node.name for node in self.region.nodes for disk in node.disks}
        paths = [path for path in self.files() if path.stat().st_size]
        found = [Found(owners[p.parents[3]], p.parents[3], piece_of(p.name)) for p in paths]
        return failures_to_lose(found, unit) - 1

    def is_final(self):
        """Return whether its files are exactly the pieces of a code that survives two disks."""
        disks = [disk for disk, _ in self.places()]
        count = min(6, sum(len(node.disks) for node in self.region.nodes))
        found = sorted(piece_of(path.name) for path in self.files())
        return found == [(count - 2, n) for n in range(count)] and len(set(disks)) == count


def one_of_each(region):
    """Return a write of each kind, not sent yet, and each for another node if there are several."""
    return [Write(region, kind, node=region.up[n % len(region.up)]) for n, kind in enumerate(SIZES)]


def wait_until_final(region, writes, ticks=30):
    for _ in range(ticks):
        if all(write.is_final() for write in writes):
            return
        region.wait()
    raise AssertionError(f"Not final: {[write for write in writes if not write.is_final()]}")
