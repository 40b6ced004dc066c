"""The steps in the life of a mirror, and the checks after each.

A step names a site by its role, `main` or `standby`. One that does not apply does nothing, so any
part of a sequence is a sequence.
"""

import math
import secrets
from functools import reduce
from itertools import count
from operator import or_

from rs3gw.common import clock
from tests.simulation.regions.mirror_life import claims, readings, recovery
from tests.simulation.regions.mirror_life.clients import Clients
from tests.simulation.regions.mirror_life.ledger import Ledger
from tests.simulation.regions.mirror_life.scheduled_nodes import TICK_SECONDS, Node
from tests.simulation.regions.sites import EU, OTHER, US

# A site learns within so many ticks that the other one was restored or has taken over.
NEWS_TICKS = 2
TICKS_MAX = 12


class Life:
    """Two sites. Clients and the admin use the first node of each. Workers run only in `wait`."""

    def __init__(self, machine, line, directory, cleanup):
        self.machine = machine
        self.line, self._directory, self._cleanup = line, directory, cleanup
        self.ledger = Ledger()
        self.clients = Clients(self.ledger)
        self.nodes = {US: [], EU: []}
        self.main = US
        self.paused = set()
        self._numbers, self._backups, self._read = count(1), {}, {}
        self._ticks_until_known = self._pairings = 0
        self._is_moving = False
        for region in OTHER:
            self._build(region)
        with self.at("main").entered():
            self.clients.fill(self.at("main"))
        self.join()

    def at(self, role):
        return self.nodes[self.main if role == "main" else OTHER[self.main]][0]

    @property
    def is_linked(self):
        return self.line.requests_left == math.inf

    def reading_of(self, node):
        if self._read.get(node, [None])[0] != node.changes:
            found = readings.read(node)
            self._read[node] = node.changes, found
        return self._read[node][1]

    def reading(self, region):
        return reduce(or_, map(self.reading_of, self.nodes[region]))

    def take(self, step, *arguments):
        if hasattr(self.clients, step):
            getattr(self.clients, step)(self.at(arguments[0]), *arguments[1:])
        else:
            getattr(self, step)(*arguments)
        if step not in ("wait", "recover"):
            self._check()

    def _check(self):
        found = {region: self.reading(region) for region in OTHER}
        self.ledger.check_step(found)
        for region in () if self._ticks_until_known else OTHER:
            claims.check(self.ledger, self.nodes, found, region)

    def recover(self):
        recovery.recover(self)

    # Time and the line

    def wait(self, ticks=1):
        for _ in range(ticks):
            clock.sleep(TICK_SECONDS)
            for node in (*self.nodes[US], *self.nodes[EU]):
                node.tick()
            if self.is_linked and self._ticks_until_known:
                self._ticks_until_known -= 1
            if self._is_moving:
                self._follow_failover()
            self._check()

    def _wait_until(self, condition):
        for _ in range(TICKS_MAX):
            if condition():
                return True
            self.wait()
        return condition()

    def pass_days(self, days):
        """Objects expire, logs are trimmed, and a site behind a cut line is given up."""
        self.ledger.note_days_passed()
        for _ in range(2):
            clock.sleep(days * 86_400 / 2)
            self.wait()

    def cut(self, after_requests=0):
        self.line.requests_left = min(after_requests, self.line.requests_left)

    def mend(self):
        self.line.requests_left = math.inf

    def pause(self, role, bucket=""):
        """Pause a bucket's rule, or all that goes to the other region."""
        node = self.at(role)
        path = f"rules/{bucket}@" if bucket else "regions/"
        path += OTHER[node.region]
        if node.rest("POST", f"{path}/pause/").status_code < 300:
            self.paused.add((node.region, path))

    def resume(self):
        # The list stays: a restore may bring a pause back.
        for region, path in sorted(self.paused):
            self.nodes[region][0].rest("POST", f"{path}/resume/")

    def undo(self, role, bucket):
        node = self.at(role)
        for wave in node.api("GET", f"held-deletes/?bucket={bucket}")["results"]:
            if node.rest("POST", f"held-deletes/{wave['name']}/reject/").status_code == 200:
                self.ledger.note_undone(bucket)

    # Fail-overs

    def compare(self, role):
        self.at(role).rest("POST", "failover/compare")

    def fail_over(self):
        """Begin a planned fail-over. It may be refused or cancelled."""
        node = self.at("standby")
        if not self._ticks_until_known:
            answer = node.rest("POST", "failover/promote", {"region": node.region})
            self._is_moving |= answer.status_code == 202

    def _follow_failover(self):
        old, new = self.main, OTHER[self.main]
        if self.at("standby").rest("GET", f"mirrors/{old}").json().get("main_region") == new:
            self.main, self._is_moving = new, False
            due = self.ledger.kept & self.reading(old).items
            missing = due - self.reading(new).items or readings.without_body(self.nodes[new], due)
            assert not missing, f"fail-over: {new} has taken over without {missing}"

    def force_over(self):
        node = self.at("standby")
        order = {"region": node.region, "force": True}
        if node.rest("POST", "failover/promote", order).status_code == 202:
            self.main, self._is_moving = node.region, False

    # Nodes and disks

    def new_node(self, region, number, secret):
        directory = self._directory / str(next(self._numbers))
        node = Node(region, number, secret, directory, self.nodes[region])
        self._cleanup.callback(node.database.close)
        self.nodes[region].append(node)
        self.line.sites[node.host] = node
        return node

    def _destroy(self, *nodes):
        for node in nodes:
            self.nodes[node.region].remove(node)
            del self.line.sites[node.host]

    def _build(self, region):
        node = self.new_node(region, 1, secrets.token_hex(32))
        node.start()
        node.create_admin()

    def add_node(self, role):
        first = self.at(role)
        if len(self.nodes[first.region]) == 1:
            node = self.new_node(first.region, first.number + 1, first.secret)
            node.start()
            node.create_admin()
            self.wait(2)

    def replace_node(self, role):
        """Add a node, and lose the first one once the new one has everything."""
        old = self.at(role)
        self.add_node(role)
        new = self.nodes[old.region][1]

        def has_everything():
            found = self.reading_of(new)
            return found == self.reading_of(old) and not readings.without_body([new], found.items)

        if self.is_linked:
            self.wait(NEWS_TICKS)
            if self._wait_until(has_everything):
                self._destroy(old)
                self._remove_member(new, old.name)

    def _remove_member(self, node, name):
        def remove():
            return node.rest("POST", f"cluster/nodes/{name}/leave", {"is_forced": True})

        assert self._wait_until(lambda: remove().status_code < 300), f"refused: {remove().text}"

    def lose_body(self, role, number, how):
        """Let all files of an object `rot` or `vanish` at one site; then a client reads it."""
        node = self.at(role)
        here, there = self.nodes[node.region], self.nodes[OTHER[node.region]]
        both = self.ledger.kept & self.reading_of(node).items & self.reading_of(there[0]).items
        both -= readings.without_body(there, both)
        large = sorted(item for item in both if item.size >= readings.SIZE_STEP)
        if not large:
            return
        item = large[number % len(large)]
        for path in readings.sound_files(here, item):
            data = path.read_bytes()
            path.unlink()
            if how == "rot":
                path.write_bytes(data[: -len(readings.ROTTEN)] + readings.ROTTEN)
        answer = readings.on_version(node, "GET", item)
        if answer.status == 200 or (self.is_linked and not claims.reasons_against_sync(here)):
            assert answer.body == item.text.encode(), f"unreadable: {item} in {node.region}"

    # Lost sites

    def _has_all_bodies(self, nodes):
        return not readings.without_body(nodes, self.reading(nodes[0].region).items)

    def _can_survive(self, region):
        """Return False if nothing could help: it lacks a body, or a key to read its copies with."""
        keys = self.nodes[region][0].api("GET", "access-keys/")["results"]
        has_keys = {key["owner"] for key in keys} >= set(readings.OWNERS.values())
        return has_keys and self._has_all_bodies(self.nodes[region])

    def back_up(self, role):
        node = self.at(role)
        if self._has_all_bodies([node]):
            others = [one.name for one in self.nodes[node.region][1:]]
            self._backups[node.region] = node, node.back_up(), others, self._pairings

    def restore(self, role):
        """Lose a site, and restore one node from its last backup."""
        region = self.at(role).region
        if region not in self._backups or not self._can_survive(OTHER[region]):
            return
        old, backup, others, pairings = self._backups[region]
        self._destroy(*self.nodes[region])
        node = self.new_node(region, old.number, old.secret)
        node.token = old.token
        node.restore(backup)
        node.start()
        node.api("POST", "confirmation", {"force": True})
        self._note_lost(region)
        self._ticks_until_known = NEWS_TICKS
        for name in others:
            self._remove_member(node, name)
        if pairings != self._pairings:
            # The manual says to treat it like a rebuilt site.
            self.main, self._is_moving = OTHER[region], False
            self.mend()
            self.join()

    def _note_lost(self, region):
        survived, restored = self.reading(OTHER[region]).items, self.reading(region).items
        self.ledger.note_site_lost(region, survived, restored)

    def rebuild(self, role, way=""):
        """Lose a site, and join an empty one; first `end` the mirror, or try it `backwards`."""
        region = self.at(role).region
        if not self._can_survive(OTHER[region]):
            return
        self._destroy(*self.nodes[region])
        self._backups.pop(region, None)
        if role == "main":
            self.force_over()
        self.main, self._is_moving = OTHER[region], False
        self._build(region)
        self._note_lost(region)
        self.mend()
        if way == "end":
            self.at("main").api("DELETE", f"mirrors/{region}")
        if way != "backwards" or _invite(self.at("standby"), self.at("main")).status_code >= 400:
            self.join()

    def join(self):
        answer = _invite(self.at("main"), self.at("standby"))
        assert answer.status_code == 201, f"refused: {answer.text}"
        self.ledger.existing = self.ledger.kept & self.reading(self.main).items
        self._pairings += 1
        self._ticks_until_known = 0


def _invite(host, guest):
    answer = host.rest("POST", "mirrors/invite")
    if answer.status_code != 201:
        return answer
    return guest.rest("POST", "mirrors/join", {"token": answer.json()["token"]})
