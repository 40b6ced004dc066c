"""What applications do at a site. A site may refuse; only what it acknowledges counts."""

from itertools import count

from rs3gw.common import clock
from tests.simulation.regions.mirror_life import readings
from tests.simulation.regions.mirror_life.ledger import EXPIRING, Write
from tests.simulation.regions.mirror_life.readings import OWNERS, SIZE_STEP, Item, as_owner
from tests.simulation.regions.sites import SECRET, key_of

EXPIRY = (
    f"<LifecycleConfiguration><Rule><ID>old</ID><Status>Enabled</Status><Filter><Prefix>{EXPIRING}"
    "</Prefix></Filter><Expiration><Days>1</Days></Expiration></Rule></LifecycleConfiguration>"
)
TAGS = "<Tagging><TagSet><Tag><Key>n</Key><Value>{}</Value></Tag></TagSet></Tagging>"
ENCRYPTED = {"x-amz-server-side-encryption": "AES256"}
LOCKED = {"x-amz-object-lock-mode": "COMPLIANCE"}
# The headers of each kind of write, and those that a read then has. All but `small` need a file.
KINDS = {
    "small": ({}, {}),
    "tagged": ({"x-amz-tagging": "a=b"}, {"x-amz-tagging-count": "1"}),
    "encrypted": (ENCRYPTED, ENCRYPTED),
    "locked": (LOCKED | {"x-amz-object-lock-retain-until-date": "2090-01-01T00:00:00Z"}, LOCKED),
}


class Clients:
    def __init__(self, ledger):
        self._ledger, self._numbers = ledger, count(1)

    def fill(self, node):
        for account in sorted(set(OWNERS.values())):
            node.api("POST", "s3-users/", {"user_id": account})
            key = {"owner": account, "access_key_id": key_of(account), "secret_key": SECRET}
            node.api("POST", "access-keys/", key)
        as_owner(node, "PUT", "docs", headers={"x-amz-bucket-object-lock-enabled": "true"})
        node.api("PUT", "buckets/docs/history", {"days": 1})
        as_owner(node, "PUT", "logs")
        as_owner(node, "PUT", "logs", "", {"lifecycle": ""}, body=EXPIRY)
        self.put(node, "docs", "a", "locked")
        self.put(node, "docs", "a", "encrypted")
        for key in ("a", "b", "c", f"{EXPIRING}a"):
            self.put(node, "logs", key)

    def put(self, node, bucket, key, kind="small"):
        """Return whether the write was acknowledged."""
        seen, (sent, expected) = readings.read(node), KINDS[kind]
        if bucket == "builds" and bucket not in seen.buckets:
            as_owner(node, "PUT", bucket)
        size = next(self._numbers) * (1 if kind == "small" else SIZE_STEP)
        item = Item(bucket, key, "null", size)
        answer = as_owner(node, "PUT", bucket, key, body=item.text, headers=sent)
        if answer.status == 200:
            self._note_change(node, item, answer, seen, expected)
        return answer.status == 200

    def delete(self, node, bucket, key):
        seen, answer = readings.read(node), as_owner(node, "DELETE", bucket, key)
        if answer.status == 204:
            self._note_change(node, Item(bucket, key, "null", 0), answer, seen, {})

    def _note_change(self, node, item, answer, seen, expected):
        item = item._replace(version_id=answer.headers.get("x-amz-version-id", "null"))
        if item.version_id == "null":
            self._ledger.note_replaced(item.bucket, item.key, node.region, seen.items)
        if item.size or item.version_id != "null":
            self._ledger.note_written(item, Write(node.region, clock.now(), expected))

    def prune(self, node, bucket):
        """Delete each version that is not protected; `builds` is then deleted too."""
        seen = readings.read(node).items
        for item in sorted(one for one in seen if one.bucket == bucket):
            if readings.on_version(node, "DELETE", item).status == 204:
                self._ledger.note_deleted(item, node.region)
                if item.version_id == "null":
                    self._ledger.note_replaced(bucket, item.key, node.region, seen)
        if bucket == "builds" and as_owner(node, "DELETE", bucket).status == 204:
            self._ledger.deleted_buckets[node.region].add(bucket)

    def tag_bucket(self, node, bucket):
        as_owner(node, "PUT", bucket, "", {"tagging": ""}, body=TAGS.format(next(self._numbers)))
