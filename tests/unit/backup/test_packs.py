"""Backups share packs, and stay whole whoever dies, returns or deletes meanwhile."""

import hashlib
import json
import os
import random
import threading
from contextlib import ExitStack, suppress
from datetime import UTC, datetime, timedelta
from itertools import count
from pathlib import Path
from weakref import WeakKeyDictionary

import pytest

from rs3gw.backup.backup_encryption import BackupKey
from rs3gw.backup.core.backup_format import BackupError, DamagedFile, Totals
from rs3gw.backup.core.pack_format import PIECE_BYTES
from rs3gw.backup.core.region_format import Head, compress
from rs3gw.backup.packs import expiry, pack_reads
from rs3gw.backup.packs.pack_catalog import open_catalog
from rs3gw.backup.packs.pack_checks import Check
from rs3gw.backup.packs.pack_claims import Claim
from rs3gw.backup.packs.pack_set import PackSet
from rs3gw.backup.packs.pack_store import Store
from rs3gw.backup.region import finding
from rs3gw.backup_status.core import retention
from rs3gw.backup_status.core.backup_lines import time_of
from rs3gw.backup_status.core.backup_plans import Plan
from rs3gw.common import clock

IN_MEMORY = Path(":memory:")
SEEDS = int(os.environ.get("BACKUP_SEEDS", "25"))
_seconds = count()
_cursors = WeakKeyDictionary()


class Killed(Exception):
    pass


class Provider:
    """One node's line to some files; `before` is called for each request."""

    def __init__(self, files, before=lambda: None):
        self.files, self.before = files, before

    def sizes(self, folder=""):
        self.before()
        return {
            n: len(data) for n, data in self.files.copy().items() if n[: n.find("/") + 1] == folder
        }

    def deleted_sizes(self, folder=""):
        return {}

    def put(self, name, data, **_):
        self.before()
        assert self.files.setdefault(name, data) is data, "nothing is overwritten"

    def read(self, name, start=0, end=None):
        self.before()
        if name not in self.files:
            raise DamagedFile(name)
        yield self.files[name][start:end]

    def delete(self, name):
        self.before()
        self.files.pop(name, None)


def store_of(files, before=lambda: None):
    return Store(Provider(files, before), "k" * 64, "0" * 8)


def new_bodies(chance, number, size_bytes=2000):
    made = (chance.randbytes(size_bytes) for _ in range(number))
    return {hashlib.sha256(data).hexdigest(): data for data in made}


def steps_of_backup(store, bodies, *, owner="a", keep=1, share=0.1, **facts):
    with ExitStack() as stack:
        catalog = stack.enter_context(open_catalog(IN_MEMORY))
        check = Check(store, catalog)
        _cursors[store] = check.read_packs(share, _cursors.get(store, ""))
        check.verdicts()
        yield
        packs = PackSet(store, catalog, stack, owner=owner)
        yield
        name = store.name_at(datetime(2020, 1, 1, tzinfo=UTC) + timedelta(seconds=next(_seconds)))
        rows = [[sha256, len(data)] for sha256, data in bodies.items()]
        packs.add_blocks([("bodies", "0", compress(json.dumps(rows).encode()))])
        new = [sha256 for sha256 in bodies if not packs.use_body(sha256)]
        packs.compact(bodies.__contains__)
        for sha256 in new:
            assert packs.add_body(sha256, len(bodies[sha256]), [bodies[sha256]])
        yield
        _, sent_bytes = packs.commit(name, Head(**facts))
        yield

    def expired(names, stay):
        made_at, rule = (
            {one: time_of(one) for one in (*names, str(name))},
            retention.Rule(keep=keep),
        )
        return retention.expired(made_at, rule, newest=str(name), now=0, spared=stay)

    list(expiry.delete_expired(store, name, expired))
    Claim(store, owner).delete_unused_packs()
    yield sent_bytes, check.bad_packs


def back_up(store, bodies, **options):
    return list(steps_of_backup(store, bodies, **options))[-1]


def restore_all(files):
    """Read each backup from its own packs; return the bodies of the complete ones."""
    store, complete = store_of(files), []
    for head in map(store.read_head, store.heads()):
        with open_catalog(IN_MEMORY) as catalog:
            catalog.update(store, {name: len(files[name]) for name in head.packs})
            read = pack_reads.body_reader(store, catalog)
            rows = pack_reads.read_block(read, head.index.blocks[0])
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
    for _ in range(100):
        bodies = dict(chance.sample(list(bodies.items()), 35)) | new_bodies(chance, 15)
        back_up(store_of(files), bodies)
        assert sum(map(len, files.values())) < 2.2 * 50 * 2000
    assert restore_all(files) == [set(bodies)]


def test_checks_reach_every_older_pack_in_turn():
    chance, files, bodies = random.Random(1), {}, {}
    for _ in range(6):
        back_up(store_of(files), bodies := bodies | new_bodies(chance, 2))
    large = {name for name in files if len(files[name]) > 4000}
    files |= {name: files[name][:-16] + bytes(16) for name in large}
    store = store_of(files)
    found = [back_up(store, bodies, share=0.25)[1] for _ in range(12)]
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
        assert set(store.files()) == set(store.read_head(store.heads()[0]).packs)
    assert requests > 30 and min(resent) < max(resent) / 3


@pytest.mark.parametrize("seed", range(SEEDS))
def test_nodes_that_are_cut_apart_or_return_from_the_past_damage_no_backup(seed, monkeypatch):
    chance, files, running, busy = random.Random(seed), {}, {}, set()
    states, now = [new_bodies(chance, 3) for _ in range(3)], [clock.now()]
    monkeypatch.setattr(clock, "now", lambda: now[0])
    back_up(store_of(files), states[0])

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
        return steps_of_backup(store_of(files, before_request), chance.choice(states), **options)

    def step(node):
        now[0] += chance.choice([1] * 9 + [86_400])
        busy.add(node)
        try:
            running[node] = running.get(node) or begin(node)
            next(running[node])
        except (StopIteration, Killed, BackupError):
            del running[node]
        busy.remove(node)

    for _ in range(10):
        step(chance.choice("ab"))
        assert restore_all(files)
    busy.update("ab")
    for steps in running.values():
        with suppress(Killed):
            steps.close()


def test_bytes_that_do_not_match_their_hash_are_never_read():
    store = store_of({})
    [(name, data)] = new_bodies(random.Random(1), 1, 2 * PIECE_BYTES + 7).items()
    with ExitStack() as stack, open_catalog(IN_MEMORY) as catalog:
        packs = PackSet(store, catalog, stack, owner="a")
        assert packs.add_body(name, len(data), [data[:5], data[5:]])
        assert not packs.add_body(name, len(data), [bytes(9), data[9:]])
        assert not packs.add_body(name, len(data), [data[:PIECE_BYTES]])
        packs.commit(store.name_at(clock.utcnow()), Head())
        for start, end in ((0, len(data)), (PIECE_BYTES - 1, PIECE_BYTES + 1), (3, PIECE_BYTES)):
            chunks = pack_reads.read_range(store, catalog.copies(name), start, end)
            assert b"".join(chunks) == data[start:end]


def test_head_opens_only_under_its_own_name_and_format():
    back_up(store := store_of(files := {}), {})
    [name], later = store.heads(), store.name_at(datetime(2030, 1, 1, tzinfo=UTC))
    files[str(later)] = files[str(name)]
    with pytest.raises(DamagedFile):
        store.read_head(later)
    files[str(name)] = files[str(name)].replace(b"backup 1", b"backup 2")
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
