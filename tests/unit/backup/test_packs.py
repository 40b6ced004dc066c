"""Backups share packs, and stay whole whoever dies, returns or deletes meanwhile."""

import hashlib
import json
import math
import os
import random
import threading
from contextlib import ExitStack, closing, contextmanager, suppress
from datetime import UTC, datetime, timedelta
from itertools import count, islice
from pathlib import Path
from weakref import WeakKeyDictionary

import pytest

from rs3gw.backup.backup_encryption import BackupKey
from rs3gw.backup.core.backup_format import BackupError, DamagedFile, Totals
from rs3gw.backup.core.pack_format import PIECE_BYTES
from rs3gw.backup.core.region_format import Head
from rs3gw.backup.destinations import Lock
from rs3gw.backup.packs import expiry, index_blocks, pack_locks, pack_reads, packer
from rs3gw.backup.packs.body_uses import BODY
from rs3gw.backup.packs.inventory import Inventory
from rs3gw.backup.packs.pack_catalog import open_catalog
from rs3gw.backup.packs.pack_checks import Check
from rs3gw.backup.packs.pack_claims import Claim
from rs3gw.backup.packs.pack_set import PackSet
from rs3gw.backup.packs.pack_store import Store
from rs3gw.backup.packs.packer import Lane
from rs3gw.backup.region import finding
from rs3gw.backup_status.core import retention
from rs3gw.backup_status.core.backup_lines import time_of
from rs3gw.backup_status.core.backup_plans import Plan
from rs3gw.common import clock

IN_MEMORY = Path(":memory:")
SEEDS = int(os.environ.get("BACKUP_SEEDS", "25"))
_seconds = count()
# What a node keeps between two backups: the bytes of its catalog.
_catalogs = WeakKeyDictionary()


@pytest.fixture(autouse=True)
def _early_subfolders(monkeypatch):
    monkeypatch.setattr(packer, "FLAT_PACKS_MAX", 3)


class Killed(Exception):
    pass


class Provider:
    """One node's line to some files; `before` is called for each request."""

    def __init__(self, files, before=lambda: None):
        self.files, self.before = files, before
        self.listed = self.read_bytes = 0

    def sizes(self, folder="", suffix=""):
        self.before()
        found = [
            one for one in self.files.copy().items() if one[0][: one[0].rfind("/") + 1] == folder
        ]
        self.listed += len(found)
        return {name: len(data) for name, data in found if name.endswith(suffix)}

    def walk(self, folder, after=""):
        self.before()
        for name, data in sorted(self.files.copy().items()):
            if name.startswith(folder) and name > after:
                self.listed += 1
                yield name, len(data)

    def deleted_sizes(self, folder=""):
        return {}

    def put(self, name, data, **_):
        self.before()
        assert self.files.setdefault(name, data) is data, "nothing is overwritten"

    def read(self, name, start=0, end=None):
        self.before()
        if name not in self.files:
            raise DamagedFile(name)
        self.read_bytes += len(self.files[name][start:end])
        yield self.files[name][start:end]

    def delete(self, name):
        self.before()
        self.files.pop(name, None)


def store_of(files, before=lambda: None):
    return Store(Provider(files, before), "k" * 64, "0" * 8)


def new_bodies(chance, number, size_bytes=2000):
    made = (chance.randbytes(size_bytes) for _ in range(number))
    return {hashlib.sha256(data).hexdigest(): data for data in made}


@contextmanager
def inventory_of(store):
    with open_catalog(IN_MEMORY) as catalog:
        if store in _catalogs:
            catalog.file.deserialize(_catalogs[store])
        try:
            yield Inventory(store, catalog)
        finally:
            _catalogs[store] = catalog.file.serialize()


def write_rows(packs, bodies):
    """Let the table have a row for each body."""
    names, file = {int(name[:12], 16): name for name in bodies}, packs.catalog.file
    if file.fact("ids") is None:
        packs.blocks.clear(["bodies"], 0)
    packs.blocks.mark_stale("bodies", names.keys() ^ set(file.fact("ids", ())))
    file.set_fact("ids", list(names))
    packs.blocks.merge_sparse("bodies", 0)
    stale = [one for ids in packs.blocks.stale_ids("bodies") for one in ids if one in names]
    rows = [
        (one, json.dumps([name, size]), BODY.pack(bytes.fromhex(name), size), None)
        for one in stale
        for name, size in [(names[one], len(bodies[names[one]]))]
    ]
    list(packs.blocks.add("bodies", rows))
    packs.settle()


def steps_of_backup(store, bodies, **options):
    with inventory_of(store) as inventory:
        yield from steps_with(inventory, bodies, **options)


def steps_with(inventory, bodies, *, owner="a", keep=1, budget=0, files_max=math.inf, **facts):
    store, check = inventory.store, Check(inventory, files_max=files_max)
    check.read_packs(budget, "")
    check.verdicts()
    yield
    with ExitStack() as stack:
        packs = PackSet(inventory, stack, owner=owner)
        yield
        name = store.name_at(datetime(2020, 1, 1, tzinfo=UTC) + timedelta(seconds=next(_seconds)))
        write_rows(packs, bodies)
        for sha256, size_bytes in packs.catalog.uses.wanted():
            assert packs.packer.add_body(Lane.LARGE, sha256, size_bytes, [bodies[sha256]])
        head = packs.finish(Head(**facts))
        yield
        _, sent_bytes = packs.commit(name, head)
        yield

    def expired(names, stay):
        made_at, rule = (
            {one: time_of(one) for one in (*names, str(name))},
            retention.Rule(keep=keep),
        )
        return retention.expired(made_at, rule, newest=str(name), now=0, spared=stay)

    list(expiry.delete_expired(inventory, name, expired))
    Claim(inventory, owner).delete_unused_packs()
    yield sent_bytes, check.bad_packs


def back_up(store, bodies, **options):
    return list(steps_of_backup(store, bodies, **options))[-1]


def packs_of(store, head, catalog):
    Inventory(store, catalog).read_tables(head.packs)
    read = pack_reads.body_reader(store, catalog)
    return {
        *head.packs,
        *(n for one in head.pack_lists for n in pack_reads.listed_packs(read, one)),
    }


def restore_all(files):
    """Read each backup from its own packs; return the bodies of the complete ones."""
    store, complete = store_of(files), []
    for head in map(store.read_head, store.heads()):
        with open_catalog(IN_MEMORY) as catalog:
            assert (packs := packs_of(store, head, catalog)) <= files.keys()
            Inventory(store, catalog).read_tables(packs)
            read = pack_reads.body_reader(store, catalog)
            rows = [row for one in head.index.blocks for row in pack_reads.read_block(read, one)]
            assert len(rows) == len(dict(rows))
            assert all(hashlib.sha256(read(*row)).hexdigest() == row[0] for row in rows)
        if not head.totals.damaged:
            complete.append({name for name, _ in rows})
    return complete


def dying_after(requests):
    made = count()

    def before():
        if next(made) >= requests:
            raise Killed

    return before


def test_one_percent_of_changes_costs_under_three_percent_even_if_the_index_is_most():
    chance, store = random.Random(1), store_of({})
    bodies = new_bodies(chance, 4000, size_bytes=8)
    first, _ = back_up(store, bodies)
    for name in chance.sample(list(bodies), 40):
        del bodies[name]
    assert back_up(store, bodies | new_bodies(chance, 40, size_bytes=8))[0] < 0.03 * first


def test_destination_does_not_grow_over_a_hundred_backups():
    chance, files = random.Random(1), {}
    bodies = new_bodies(chance, 50)
    store = store_of(files)
    for _ in range(100):
        bodies = dict(chance.sample(list(bodies.items()), 35)) | new_bodies(chance, 15)
        back_up(store, bodies)
        assert sum(map(len, files.values())) < 2.2 * 50 * 2000
    assert restore_all(files) == [set(bodies)]


def test_checks_reach_every_older_pack_in_turn():
    chance, files, bodies = random.Random(1), {}, {}
    for _ in range(6):
        back_up(store_of(files), bodies := bodies | new_bodies(chance, 2))
    large = {name for name in files if len(files[name]) > 4000}
    files |= {name: files[name][:-16] + bytes(16) for name in large}
    store = store_of(files)
    found = [back_up(store, bodies, budget=9000)[1] for _ in range(12)]
    assert len(large) == 6 and len(found[0]) <= 3 and set().union(*found) == large
    assert restore_all(files) == [set(bodies)]


def test_kill_at_every_request_loses_nothing_and_another_node_goes_on():
    chance, start, resent = random.Random(1), {}, []
    old = new_bodies(chance, 10)
    new = dict(list(old.items())[:2]) | new_bodies(chance, 10)
    back_up(store_of(start), old)
    for requests in count():
        files = dict(start)
        with suppress(Killed):
            back_up(store_of(files, dying_after(requests)), new)
            break
        assert restore_all(files)[-1] in (set(old), set(new))
        is_unfinished = restore_all(files) == [set(old)]
        resent += [back_up(store_of(files), new, owner="b")[0]] * is_unfinished
        back_up(store_of(files), new)
        assert restore_all(files) == [set(new)]
        store = store_of(files)
        with open_catalog(IN_MEMORY) as catalog:
            assert dict(store.walk()).keys() == packs_of(
                store, store.read_head(store.heads()[0]), catalog
            )
    assert requests > 30 and min(resent) < max(resent) / 3


@pytest.mark.parametrize("seed", range(SEEDS))
def test_nodes_that_are_cut_apart_or_return_from_the_past_damage_no_backup(seed, monkeypatch):
    chance, files, running, busy = random.Random(seed), {}, {}, set()
    states, now = [new_bodies(chance, 3) for _ in range(3)], [clock.now()]
    monkeypatch.setattr(clock, "now", lambda: now[0])
    back_up(store_of(files), states[0])

    stores = {node: store_of(files) for node in "ab"}

    def begin(node):
        dies = dying_after(chance.randrange(200))

        def before_request():
            if threading.current_thread() is threading.main_thread():
                dies()
                if chance.random() < 0.15 and (idle := sorted({*"ab"} - busy)):
                    for _ in range(chance.randrange(1, 6)):
                        step(idle[0])

        options = {
            "owner": node,
            "keep": chance.choice([1, 2]),
            "totals": Totals(damaged=chance.randrange(4) // 3),
        }
        stores[node].destination.before = before_request
        return steps_of_backup(stores[node], chance.choice(states), **options)

    def step(node):
        now[0] += chance.choice([1] * 9 + [86_400])
        busy.add(node)
        try:
            running[node] = running.get(node) or begin(node)
            next(running[node])
        except StopIteration, Killed, BackupError:
            del running[node]
        busy.remove(node)

    for _ in range(20):
        step(chance.choice("ab"))
        assert restore_all(files)
    busy.update("ab")
    for steps in running.values():
        with suppress(Killed):
            steps.close()


def test_bytes_that_do_not_match_their_hash_are_never_read():
    store = store_of({})
    [(name, data)] = new_bodies(random.Random(1), 1, 2 * PIECE_BYTES + 7).items()
    with open_catalog(IN_MEMORY) as catalog, ExitStack() as stack:
        packs = PackSet(Inventory(store, catalog), stack, owner="a")
        assert packs.packer.add_body(Lane.LARGE, name, len(data), [data[:5], data[5:]])
        assert not packs.packer.add_body(Lane.LARGE, name, len(data), [bytes(9), data[9:]])
        assert not packs.packer.add_body(Lane.LARGE, name, len(data), [data[:PIECE_BYTES]])
        packs.settle()
        for start, end in ((0, len(data)), (PIECE_BYTES - 1, PIECE_BYTES + 1), (3, PIECE_BYTES)):
            chunks = pack_reads.read_range(store, catalog.copies(name), start, end)
            assert b"".join(chunks) == data[start:end]


def test_head_opens_only_under_its_own_name_and_format():
    back_up(store := store_of(files := {}), {})
    [name], later = store.heads(), store.name_at(datetime(2030, 1, 1, tzinfo=UTC))
    files[str(later)] = files[str(name)]
    with pytest.raises(DamagedFile):
        store.read_head(later)
    files[str(name)] = files[str(name)].replace(b"backup 2", b"backup 3")
    with pytest.raises(BackupError, match="newer release"):
        store.read_head(name)


def test_both_sides_of_a_partition_keep_their_backup_and_a_restore_asks():
    store = store_of({})
    for node, absent in ("ab", "ba") * 2:
        manifest = {"node_id": node, "absent_nodes": [absent], "region": "r", "has_bodies": True}
        back_up(
            store,
            {},
            owner=node,
            manifest=manifest | {"created_at": "2020-01-01", "nodes": ["a", "b"]},
        )
    assert [head.absent_nodes for _, head in store.intact_heads()] == [["a"], ["b"]]
    location = finding.Location(Plan(), store.destination, BackupKey("k" * 64, is_passphrase=False))
    with pytest.raises(BackupError, match="Name one"):
        finding.newest(location)


def test_backup_of_a_clock_that_was_ahead_is_not_the_newest():
    back_up(store := store_of({}), {})
    store.write_head(ahead := store.name_at(clock.utcnow() + timedelta(days=365)), Head())
    assert [name == ahead for name, _ in store.intact_heads()] == [False, True]


def test_node_that_is_killed_at_any_request_goes_on_with_its_catalog(monkeypatch):
    monkeypatch.setattr(packer, "PIECES_MAX", 3)
    monkeypatch.setattr(index_blocks, "BLOCK_ROWS", 4)
    chance, store, bodies = random.Random(1), store_of(files := {}), {}
    for requests in range(0, 120, 3):
        for before in (dying_after(requests), lambda: None):
            kept = chance.sample(list(bodies.items()), len(bodies) * 3 // 4)
            bodies, store.destination.before = dict(kept) | new_bodies(chance, 4), before
            with suppress(Killed):
                back_up(store, bodies, keep=2)
            restored = restore_all(files)
        assert restored[-1] == set(bodies)


def test_ten_times_the_packs_cost_no_more_listing_reading_or_sending(monkeypatch):
    monkeypatch.setattr(packer, "PACK_BYTES", 200)

    def costs(pack_count):
        chance, store = random.Random(1), store_of({})
        back_up(store, bodies := new_bodies(chance, pack_count, 200))
        line = store.destination
        line.listed = line.read_bytes = 0
        bodies = dict(list(bodies.items())[20:]) | new_bodies(chance, 20, 200)
        with inventory_of(store) as inventory:
            steps = []
            inventory.catalog.file.set_progress_handler(lambda: steps.append(1), 1)
            *_, (sent_bytes, _) = steps_with(inventory, bodies, budget=5000, files_max=100)
            # The check may end at a large pack, and the next ones then read that much less.
            read_bytes = line.read_bytes - inventory.catalog.file.fact("overdrawn_bytes")
        return line.listed, read_bytes, sent_bytes, len(steps)

    small, large = costs(500), costs(5000)
    assert all(more < 1.5 * less for less, more in zip(small, large, strict=True)), (small, large)


def test_lost_pack_is_found_in_turn_and_then_all_others_at_once(monkeypatch):
    monkeypatch.setattr(packer, "PACK_BYTES", 200)
    back_up(store := store_of(files := {}), bodies := new_bodies(random.Random(1), 1200, 200))
    names = [name for name, _ in store.walk()]
    del files[names[700]], files[names[1100]]
    found = [back_up(store, bodies, files_max=500)[1] for _ in range(2)]
    assert found == [set(), {names[700], names[1100]}] and restore_all(files) == [set(bodies)]


def test_budget_smaller_than_a_pack_is_kept_over_many_backups(monkeypatch):
    monkeypatch.setattr(packer, "PIECES_MAX", 1)
    back_up(store := store_of({}), new_bodies(random.Random(1), 20, 50_000))
    store.destination.read_bytes = 0
    for _ in range(50):
        with inventory_of(store) as inventory:
            Check(inventory).read_packs(10_000, "")
    assert 500_000 <= store.destination.read_bytes < 560_000


def test_blocks_stay_few_over_many_small_backups():
    chance, store, bodies = random.Random(1), store_of({}), {}
    for _ in range(100):
        back_up(store, bodies := bodies | new_bodies(chance, 2))
    head = store.read_head(store.heads()[-1])
    assert len(head.twins) < 14 and len(head.packs) < 28


def test_packs_of_another_nodes_attempt_are_used_without_downloading_them(monkeypatch):
    monkeypatch.setattr(packer, "PIECES_MAX", 1)
    files, bodies = {}, new_bodies(random.Random(1), 100, 200_000)
    with closing(steps_of_backup(store_of(files), bodies)) as steps:
        list(islice(steps, 3))
    sent_bytes, _ = back_up(store := store_of(files), bodies, owner="b")
    assert sent_bytes < 200_000 and store.destination.read_bytes < 20 * 200_000
    assert restore_all(files) == [set(bodies)]


def test_only_locks_that_end_too_soon_cost_anything(monkeypatch):
    monkeypatch.setattr(packer, "PACK_BYTES", 200)

    def extend(store, day):
        """Return the files that it asks for, and the catalog's work."""
        asked, steps, until = [], [], datetime(2030, 1, day, tzinfo=UTC)
        ends = dict.fromkeys(store.destination.files, until.timestamp() + 2 * 86_400)
        store.destination.extend_lock = lambda name, lock: asked.append(name) or ends.get(name, 0)
        with inventory_of(store) as inventory:
            inventory.catalog.file.set_progress_handler(lambda: steps.append(1), 1)
            pack_locks.extend_locks(inventory, Lock("COMPLIANCE", until, until))
        return sorted(asked), len(steps)

    def steps_between_renewals(pack_count):
        back_up(store := store_of(files := {}), new_bodies(random.Random(1), pack_count, 200))
        names = sorted(files)
        del files[names[5]]
        first, between, renewal = (extend(store, day) for day in (1, 2, 4))
        assert first[0] == renewal[0] == names and between[0] == [names[5]]
        return between[1]

    assert steps_between_renewals(300) < 1.5 * steps_between_renewals(30)
