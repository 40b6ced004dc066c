"""The steps in the life of a region's bodies. One that does not apply does nothing.

Steps name a node by its number. No fault takes the last copy of a body.
"""

import contextlib
import secrets
import sqlite3
from collections import Counter
from itertools import count

from cluster import selectors as cluster_selectors
from cluster.core.node import Lifecycle
from replication.models import BodyReport
from rs3gw.common import clock
from rs3gw.s3.core.xml import parse
from tests.simulation.regions.body_life import copy_laws
from tests.simulation.regions.body_life.copy_laws import COPIES, copies_on
from tests.simulation.regions.body_life.storage_nodes import StorageNode, hash_of
from tests.simulation.regions.mirror_life.scheduled_nodes import TICK_SECONDS
from tests.simulation.regions.sites import SECRET, US, etag_of, key_of

REBUILD_AFTER_SECONDS = 600
NODES_MIN, NODES_MAX = COPIES + 1, 5
# Every node has heard of a fault after so many ticks.
NEWS_TICKS = 6
# Together far less than the hour after which idle tasks and the audit run anyway.
PAUSES_SECONDS = (0,) * 8 + (15,) * 8
GRACE_PAUSES_SECONDS = (3700, 0, 0, 0) * 4


class RegionLife:
    def __init__(self, line, directory, cleanup):
        self._line, self._directory, self._cleanup = line, directory, cleanup
        self._secret, self._numbers = secrets.token_hex(32), count(1)
        self.nodes, self.objects, self._uploads = {}, {}, {}
        self._deleted, self._databases, self._pulled = set(), {}, None
        # The nodes whose tables only a scrub can correct.
        self._suspects = set()
        # The copies that are gone or damaged without a sign, as (node, hash).
        self._unnoticed = set()
        self._ticks_until_known = self._last_number = 0
        for _ in range(NODES_MIN):
            self.join()
        first = self.nodes[1]
        first.api("POST", "s3-users/", {"user_id": "alice"})
        key = {"owner": "alice", "access_key_id": key_of("alice"), "secret_key": SECRET}
        first.api("POST", "access-keys/", key)
        assert _s3(first, "PUT").status == 200
        self.wait(2)
        self.put(1, 12)
        self.wait()

    @property
    def up(self):
        return [node for node in self.nodes.values() if node.host in self._line.sites]

    @property
    def needed(self):
        texts = [*self.objects.values(), *(text for _, text in self._uploads.values())]
        return {hash_of(text.encode()) for text in texts}

    def _at(self, number):
        return self.up[(number - 1) % len(self.up)]

    def take(self, step, *arguments):
        getattr(self, step)(*arguments)

    # Time

    def wait(self, ticks=1):
        for _ in range(ticks):
            clock.sleep(TICK_SECONDS)
            for node in self.up:
                with self._keeping_protection(node):
                    node.tick()
                    if lifecycle_of(node) == Lifecycle.LEFT:
                        del self.nodes[node.number], self._line.sites[node.host]
            self._ticks_until_known -= 1
            if self._ticks_until_known <= 0:
                copies = copies_on(self.up) + Counter(name for _, name in self._unnoticed)
                for node in self.up:
                    copy_laws.check_count(node, self.needed, copies)

    @contextlib.contextmanager
    def _keeping_protection(self, node):
        had = node.sound_bodies() & self.needed
        yield
        copy_laws.check_protection(node, had, self.nodes.values())

    def _wait_for_none(self, find_problems, pauses_seconds=PAUSES_SECONDS):
        for seconds in pauses_seconds:
            clock.sleep(seconds)
            self.wait()
            if not (problems := list(find_problems())):
                return
        raise AssertionError("\n".join(dict.fromkeys(problems)))

    # Clients

    def put(self, number, objects=1):
        for _ in range(objects):
            key = f"key-{next(self._numbers)}"
            if _s3(self._at(number), "PUT", key, body=key * 50).status == 200:
                self.objects[key] = key * 50

    def delete(self, number, index):
        key, node = list(self.objects)[index % len(self.objects)], self._at(number)
        if _s3(node, "HEAD", key).status == 200 and _s3(node, "DELETE", key).status == 204:
            self._deleted.add(hash_of(self.objects.pop(key).encode()))

    def upload(self, number):
        key, node = f"key-{next(self._numbers)}", self._at(number)
        if (answer := _s3(node, "POST", key, {"uploads": ""})).status == 200:
            query = {"uploadId": parse(answer.body).findtext("UploadId")}
            if _s3(node, "PUT", key, query | {"partNumber": "1"}, key * 50).status == 200:
                self._uploads[key] = query, key * 50

    def complete(self, number):
        for key, (query, text) in list(self._uploads.items()):
            part = f"<Part><PartNumber>1</PartNumber><ETag>{etag_of(text)}</ETag></Part>"
            document = f"<CompleteMultipartUpload>{part}</CompleteMultipartUpload>"
            if b"<ETag>" in _s3(self._at(number), "POST", key, query, document).body:
                self.objects[key] = self._uploads.pop(key)[1]

    # Members

    def _start_empty(self, number):
        directory = self._directory / str(next(self._numbers))
        seeds = [node for node in self.up if node.number != number]
        node = self.nodes[number] = StorageNode(US, number, self._secret, directory, seeds)
        self._cleanup.callback(node.database.close)
        self._line.sites[node.host] = node
        node.start()
        node.create_admin()

    def join(self):
        if len(self.nodes) < NODES_MAX:
            self._last_number += 1
            self._start_empty(self._last_number)
            self.wait()

    def leave(self, number):
        if self._is_whole() and len(self.nodes) > NODES_MIN:
            node = self._at(number)
            node.rest("POST", f"cluster/nodes/{node.name}/leave")

    def await_leave(self):
        self._wait_for_none(lambda: ["busy: nobody has left"] * (len(self.nodes) > NODES_MIN))
        self._unnoticed = {(node, name) for node, name in self._unnoticed if node in self.up}
        self.await_copies()

    def _is_whole(self):
        return [lifecycle_of(node) for node in self.up] == [Lifecycle.ACTIVE] * len(self.nodes)

    def stop(self, number):
        if self._is_whole():
            del self._line.sites[self._at(number).host]
            self._ticks_until_known = NEWS_TICKS

    def give_up(self):
        """Wait until the others have rebuilt what a stopped node has."""
        self.wait(NEWS_TICKS)
        clock.sleep(REBUILD_AFTER_SECONDS)
        self.await_copies()

    def await_copies(self):
        # A stopped node may not have sent its last writes.
        known = self.needed.intersection(copy_laws.counted_by(self.up[0]))
        noticed = known - {name for _, name in self._unnoticed}
        self._wait_for_none(lambda: copy_laws.unprotected(self.up, noticed))

    def start_stopped(self):
        for node in self.nodes.values():
            if node not in self.up:
                self._line.sites[node.host] = node
                node.restart()

    def crash(self, number, commits):
        node = self._at(number)
        with self._keeping_protection(node):
            node.heal_until_crash(commits)
            node.restart()

    # Disks and tables

    def set_room(self, number, room):
        self._at(number).room = room

    def _can_lose(self, node):
        """Let a node send what it has confirmed, and return whether the others have all bodies."""
        was_whole = self._is_whole()
        self.wait(2)
        others = copies_on(one for one in self.up if one is not node)
        return was_whole and self._is_whole() and node in self.up and self.needed <= others.keys()

    def empty(self, number):
        if self._can_lose(node := self._at(number)):
            self._start_empty(node.number)
            self._ticks_until_known = NEWS_TICKS

    def damage(self, number, index, how):
        """Let a file `rot` or `vanish`."""
        node, copies = self._at(number), copies_on(self.up)
        if names := sorted(name for name in node.sound_bodies() & self.needed if copies[name] > 1):
            path = node.files()[names[index % len(names)]]
            data = path.read_bytes()
            path.unlink()
            if how == "rot":
                path.write_bytes(data.upper())
            self._unnoticed.add((node, path.name))
            self._suspects.add(node)

    def pull_disk(self):
        for node in [node for node in self.up if node.disks][:1]:
            if not self._pulled and self._can_lose(node):
                self._pulled = node, node.disks[0].rename(f"{node.disks[0]}-pulled")
                self._ticks_until_known = NEWS_TICKS

    def return_disk(self):
        if self._pulled:
            (node, path), self._pulled = self._pulled, None
            path.rename(node.disks[0])
            self._suspects.add(node)

    def drain_disk(self):
        for node in [node for node in self.up if node.disks][-1:]:
            node.rest("POST", f"disks/{node.api('GET', 'disks/')['results'][0]['id']}/drain/")

    def scrub(self):
        for node in self.up:
            if node in self._suspects:
                node.rest("POST", "cluster/healing/jobs/", {"kind": "scrub"})

    def copy_database(self, number):
        node, copy = self._at(number), sqlite3.connect(":memory:")
        self._cleanup.callback(copy.close)
        node.database.backup(copy)
        self._databases[node] = copy, set(node.files())

    def roll_back_database(self):
        for node, (copy, names) in list(self._databases.items())[-1:]:
            if self._can_lose(node):
                copy.backup(node.database)
                self._suspects.add(node)
                self._unnoticed |= {(node, name) for name in names - node.sound_bodies()}
                # Files that the database does not know wait for a person.
                self._deleted -= node.files().keys()
                self._ticks_until_known = NEWS_TICKS
                node.restart()

    def lose_reports(self):
        """Trim the reports, as after very many changes."""
        for node in self.up:
            with node.entered():
                older = BodyReport.objects.order_by("-position")[1:]
                BodyReport.objects.filter(pk__in=older).delete()

    # The end

    def recover(self):
        """End all faults. The region must come to rest by itself, with every object readable."""
        self.start_stopped()
        self.return_disk()
        for node in self.up:
            node.room = "ample"
        self.wait(2)
        self.scrub()
        self._wait_for_none(lambda: copy_laws.unrest(self.up, self.needed))
        self._unnoticed.clear()
        self.complete(1)
        assert not self._uploads, f"incomplete: {list(self._uploads)}"
        self._wait_for_none(lambda: copy_laws.garbage(self.up, self._deleted), GRACE_PAUSES_SECONDS)
        for number, (key, text) in enumerate(self.objects.items()):
            assert _s3(self._at(number), "GET", key).body == text.encode(), f"unreadable: {key}"


def _s3(node, method, key="", query=None, body=""):
    return node.s3(key_of("alice"), method, f"/docs/{key}".removesuffix("/"), query, body=body)


def lifecycle_of(node):
    with node.entered():
        return cluster_selectors.self_info().lifecycle
