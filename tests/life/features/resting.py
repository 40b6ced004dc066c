"""When accidents stop and its advice is followed, the product gets green, and has every write."""

import time
from contextlib import suppress
from itertools import chain, count, repeat, takewhile
from operator import attrgetter

from tests.life import s3_users
from tests.life.feature_kit import ADVICE, HOOKS, NotNow, advice, episode, required_step, step
from tests.life.features import buckets, busy_clients, multipart, watching
from tests.life.s3_users import Buckets, listing, read_object, require_possible
from tests.life.world.http_calls import Reply

HOUR, DAY = 3600, 86_400
# The time between looks grows, so that retries and hourly work have their turn.
PAUSES_SECONDS = (
    (0,) * 16
    + (60, 0, 0, 0, 300, 0, 0, 0)
    + (HOUR, 0, 0, 0, 0, 0, 0, 0) * 3
    + (DAY, 0, 0, 0, 0, 0, 0, 0)
)
# They are true of the installation, and no accident has caused them.
LASTING = {
    "disks_unprotected",
    "no_remote_copy",
    "no_spare_node",
    "room_runs_out",
    "scheme_lacks_room",
}


@step
def wait(life, ticks):
    life.wait(ticks)


@step
def pass_hours(life, hours):
    busy_clients.stop_all(life)
    life.disturb()
    life.world.skip(hours * HOUR)
    life.wait(2)


@episode(weight=2)
def time_passes(lot):
    return [f"pass_hours {lot.one(1, 2, 72, 480)}", "pass_hours 2"]


@required_step
def end_accidents(life):
    while life.accidents:
        life.accidents.popitem()[1]()
    for node in life.nodes:
        if node.serves:
            assert node.start() or node in life.procedures, f"start: {node}: {node.output}"


@required_step
def recover(life):
    end_accidents(life)
    busy_clients.stop_all(life)
    # Until the rest, requests may fail: this skips time.
    life.disturb()
    looks = count(1)
    insist(life, lambda: _problem(life, next(looks)))
    life.is_calm = True
    life.model.rest(_read_everything(life))
    life.run_hooks("rest")


def insist(life, find_problem, pauses_seconds=PAUSES_SECONDS):
    deadline = time.monotonic() + life.world.patience_seconds
    for seconds in chain(
        pauses_seconds, takewhile(lambda _: time.monotonic() < deadline, repeat(0))
    ):
        life.world.skip(seconds)
        life.wait()
        if not (problem := find_problem()):
            return
        watching.no_tracebacks(life)
        life.note(f"Waiting: {problem}")
    raise AssertionError(problem)


def await_quiet(life):
    """Without clients, nothing is written to the disks for objects."""

    def files():
        drives = [
            bay.drive for node in life.nodes for bay in node.disks if bay is not node.index_drive
        ]
        return {(path, status.st_mtime_ns) for one in drives for path, status in one.statuses()}

    def changes():
        before = files()
        life.wait(3)
        return f"restless: {min(changed)[0]} changes" if (changed := files() ^ before) else ""

    busy_clients.stop_all(life)
    insist(life, changes, (0,) * 20)


def _problem(life, look):
    """The overview costs most, so it comes last, and earlier only now and then."""
    problem = next(_unrest(life), "")
    findings = follow_advice(life) if not problem or look % 4 == 0 else []
    return "; ".join(filter(None, [problem, *findings[:3]]))


def _unrest(life):
    for resume in HOOKS["resume"]:
        with suppress(NotNow):
            resume(life)
    life.advance_procedures()
    if life.procedures:
        yield f"unfinished: {list(life.procedures)}"
    for node in life.nodes:
        assert node.is_running, f"ended: {node}: {node.output[-800:]}"
    for hook in sorted(HOOKS["unrest"], key=attrgetter("__module__")):
        yield from hook(life)
    for site in life.sites:
        yield from _differences(life, site.nodes)
    yield from buckets.unequal_settings(life)


def follow_advice(life):
    """Return the warnings of each site. An operator acts on those that ask for it."""
    found = []
    for node in [site.admin for site in life.sites if site.serving]:
        if not (overview := node.get("overview")):
            found.append(f"not green: {node} answers {overview}")
        for finding in overview.get("findings"):
            name = finding["id"]
            if finding["level"] in ("warning", "critical") and name not in LASTING:
                found.append(f"stays {name}: {node}: {finding['headline']}. {finding['detail']}")
            for member in node.site.serving if name in ADVICE else ():
                with suppress(NotNow):
                    ADVICE[name](life, member)
    return found


def _differences(life, nodes):
    for bucket in life.state(Buckets).owners if nodes[1:] else ():
        first, *others = (listing(life, node, bucket) or set() for node in nodes)
        for node, rows in zip(nodes[1:], others, strict=True):
            if rows != first:
                yield f"unequal: only {nodes[0]} has {first - rows}, only {node} {rows - first}"


def _adopt_unanswered_versions(life, node):
    """Learn the versions whose IDs no client was told."""
    for bucket in life.state(Buckets).owners:
        for row in sorted(listing(life, node, bucket) or (), key=str):
            if row.size is not None and not life.model.has_had_body(row.place):
                life.model.reopen(row.place)


def _read_everything(life):
    _adopt_unanswered_versions(life, life.main.admin)
    shown = {}
    for number, place in enumerate(life.model.places, life.model.period):
        node = s3_users.balanced(life, number)
        shown[place] = read_object(life, node, place)
        require_possible(life, node, place, shown[place])
    return shown


@advice("bodies_lost")
def delete_lost_objects(life, node):
    """Only those that an accident may have taken. Any other one keeps the product red."""
    if life.procedures:
        return
    # A standby may have had the last copy of a deleted object.
    for wave in node.rows("held-deletes/?state=kept") if life.model.has_doubts else ():
        node.post(f"held-deletes/{wave['name']}/release/")
    if life.model.has_doubts:
        multipart.abort_named(life, node, str(node.get("overview").get("findings")))
    for bucket in life.state(Buckets).owners:
        for row in sorted(listing(life, node, bucket) or (), key=str):
            places = row.place, row.place._replace(version="")
            is_doubted = row.size and any(map(life.model.may_be_unreadable, places))
            if is_doubted and isinstance(read_object(life, life.main.admin, row.place), Reply):
                life.main.admin.rest("PUT", f"buckets/{bucket}/history/", days=0)
                s3_users.delete_object(life, life.main.admin, row.place)
