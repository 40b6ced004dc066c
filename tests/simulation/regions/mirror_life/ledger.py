"""What must exist and what must not, from the answers to clients and from readings alone."""

from typing import NamedTuple

from tests.simulation.regions.sites import OTHER

EXPIRING = "tmp/"


class Write(NamedTuple):
    region: str
    at: float
    # What a GET must answer.
    headers: dict[str, str]


class Ledger:
    """An item that is neither `kept` nor `gone` may exist or not, if both sites agree at the end.

    Attributes:
        gone: The region in which each item was deleted or overwritten.
        existing: The items that a bucket must have at both sites to count as copied.
        ever_seen: What each region has had since it was built or restored.
        deleted_buckets: Those that clients have deleted in each region; the other may not know yet.
    """

    def __init__(self):
        self.writes, self.gone = {}, {}
        self.kept, self.existing = set(), set()
        self.ever_seen = {region: set() for region in OTHER}
        self.deleted_buckets = {region: set() for region in OTHER}

    def note_written(self, item, write):
        self.writes[item] = write
        self.kept.add(item)

    def note_deleted(self, item, region):
        self.kept.discard(item)
        self.gone[item] = region

    def note_replaced(self, bucket, key, region, seen):
        """A key without versions was changed. A write that was not seen there is in conflict."""
        for item in self.writes:
            if item[:3] == (bucket, key, "null"):
                self.kept.discard(item)
                if item in seen:
                    self.note_deleted(item, region)

    def note_undone(self, bucket):
        self.gone = {item: where for item, where in self.gone.items() if item.bucket != bucket}

    def note_days_passed(self):
        self.kept = {item for item in self.kept if not item.key.startswith(EXPIRING)}

    def note_site_lost(self, region, at_survivor, in_backup):
        """Only changes that had not arrived may be lost with a site."""
        self.kept &= at_survivor | in_backup
        arrived = self.ever_seen[OTHER[region]] - at_survivor
        self.gone = {item: OTHER[region] for item in self.gone if item in arrived}
        self.existing = self.kept & at_survivor & (self.ever_seen[region] | self.existing)
        self.ever_seen[region], self.deleted_buckets[region] = set(), set()

    def check_step(self, readings):
        anywhere = set().union(*(reading.items for reading in readings.values()))
        assert not self.kept - anywhere, f"lost: no site has {self.kept - anywhere}"
        for region, reading in readings.items():
            removed = (self.kept & self.ever_seen[region]) - reading.items
            assert not removed, f"emptied: {region} no longer has {removed}"
            self.ever_seen[region] |= reading.items
            self.deleted_buckets[region] -= reading.buckets

    def check_end(self, items):
        assert not items & self.gone.keys(), f"undeleted: {items & self.gone.keys()} are back"
        unknown = items - self.writes.keys()
        assert not unknown, f"invented: nobody has written {unknown}"
