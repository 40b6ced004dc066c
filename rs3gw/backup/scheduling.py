"""Saves the region's backup schedules, and tells nodes to back up or to stop."""

import json
import secrets
from collections.abc import Mapping
from dataclasses import asdict, dataclass, field, replace
from typing import Any

from replication.log.registers import Kind
from replication.log.writes.register_writes import write_register
from rs3gw.backup.backup_encryption import KEY_BYTES_MIN, BackupKey
from rs3gw.backup.core.backup_format import BackupError
from rs3gw.backup.destinations import Destination, FolderDestination
from rs3gw.backup.read_only_destination import guarded
from rs3gw.backup_status import node_backups, other_instances
from rs3gw.backup_status.backup_registers import ORDERS, REPORTS, SCHEDULES, SOURCES, key_of
from rs3gw.backup_status.core import backup_plans, retention
from rs3gw.backup_status.core.backup_lines import EndedLine, line_of, time_of
from rs3gw.backup_status.core.backup_plans import (
    Plan,
    Schedule,
    Scope,
    Source,
)
from rs3gw.backup_status.core.backup_states import Order
from rs3gw.common import clock, identity, json_codec, node_confirmation
from rs3gw.common.allowed_addresses import LINK_LOCAL_EXCEPT_METADATA, LOOPBACK
from rs3gw.common.crypto import secretbox
from rs3gw.common.environment import rehearsal_mark
from rs3gw.common.logs import audit_trail
from rs3gw.common.text_files import BOM
from rs3gw.people import current_login
from rs3gw.people.core.roles import ADMIN_ONLY
from rs3gw.s3.models import AccessKey
from rs3gw.storage import selectors

# Whoever chooses the destination and the key gets every secret and object of the region.
MAY_CHANGE = ADMIN_ONLY
MAY_SEE = "cluster.view_node"
PURPOSE = "backup-schedule"
SCHEDULES_MAX = 8
KEY_CHARS_MAX = 4096
# For so long, the request that has generated a key gets it again if it is repeated.
REPEAT_SECONDS = 900
# Who runs a command on the machine may also set RS3GW_LOCAL_TARGETS.
ALLOWED_IN_COMMANDS = (LOOPBACK, LINK_LOCAL_EXCEPT_METADATA)


class NoSuchSchedule(BackupError):
    code = "NoSuchBackupSchedule"


@dataclass(frozen=True, slots=True, repr=False)
class Secrets:
    """The key that encrypts a schedule's backups, and the secret key for its S3 endpoint.

    Attributes:
        generated_for: Whose request has generated the key; "" if the key was given.
        generated_at: When that was, in Unix seconds.
    """

    key: str = ""
    secret_key: str = ""
    generated_for: str = field(default="", compare=False)
    generated_at: float = field(default=0.0, compare=False)

    def may_show_again(self, author: str) -> bool:
        """Return whether the key was generated for this author only minutes ago."""
        is_recent = 0 <= clock.now() - self.generated_at < REPEAT_SECONDS
        return is_recent and author == self.generated_for

    def sealed(self) -> str:
        return secretbox.seal_for_cluster(json.dumps(asdict(self)).encode(), purpose=PURPOSE)


def secrets_of(schedule: Schedule | Source) -> Secrets:
    found = json.loads(secretbox.unseal_from_cluster(schedule.backup_secrets, purpose=PURPOSE))
    return json_codec.decode(Secrets, found)


def destination_of(plan: Plan, secret_key: str, **options: Any) -> Destination:
    if not plan.is_s3:
        return guarded(FolderDestination(plan.destination, options.get("throttle", iter)))
    from rs3gw.backup.s3_destination import S3Destination

    return S3Destination(plan, secret_key, **options)


def new_plan() -> Plan:
    return Plan(scope=Scope.REGION)


def save(name: str, fields: Mapping[str, Any], *, author: str, uses_new_key: bool = True) -> str:
    """Create or change a schedule; return its key if one was generated.

    A repeat of that very request returns the key again, because the first answer may be lost.

    Args:
        fields: Those of `Plan` and `Secrets`. Omitted ones and empty secrets stay as they are.
            `keep` applies to the existing backups only if a command on a node gives it, and
            the schedule keeps no more than before.
        uses_new_key: If False, a schedule that needs a generated key is only tested. The caller
            shows the key, and saves again with it.
    """
    _require_allowed(name)
    old = SCHEDULES.read(name)
    plan = backup_plans.changed(old.plan if old else new_plan(), fields)
    given = Secrets(
        fields.get("key", "").removeprefix(BOM).strip(), fields.get("secret_key", "").strip()
    )
    former = secrets_of(old) if old else Secrets()
    # A stored key may have quotes of its own.
    if given.key != former.key:
        given = replace(given, key=BackupKey(given.key, is_passphrase=False).bare().secret)
    generated = "" if given.key or former.key else secrets.token_hex(32)
    own = Secrets(
        given.key or former.key or generated,
        (given.secret_key or former.secret_key) if plan.is_s3 else "",
    )
    if generated:
        own = replace(own, generated_for=author, generated_at=clock.now())
    has_new_target = old is None or own != former or old.plan.target != plan.target
    if has_new_target:
        _test_target(plan, own)
    if generated and not uses_new_key:
        return generated
    line, is_same_place = other_instances.own_line(), old and old.address == plan.address
    schedule = Schedule(
        **asdict(plan),
        id=old.id if old else secrets.token_hex(4),
        key_line=old.key_line if old and not given.key else line,
        restored_from=old.restored_from if old and is_same_place else "",
        ended_lines=old.ended_lines if old else (),
        backup_secrets=old.backup_secrets if old and own == former else own.sealed(),
        # This node has tried the destination.
        node_id=old.node_id if old and old.target == plan.target else identity.load().node_id,
    )
    if old is not None:
        may_shorten = "keep" in fields and not _is_login() and not plan.keeps_more_than(old)
        schedule = _with_promises(schedule, old, may_shorten=may_shorten)
    if schedule != old:
        write_register(SCHEDULES, name, schedule, author=author)
    if has_new_target or (old and old.key_line != schedule.key_line):
        _give_orders(schedule, _node_ids(""), is_stop=False, is_first=old is None)
    is_repeat = schedule == old and "destination" in fields and not given.key and uses_new_key
    return former.key if is_repeat and former.may_show_again(author) else generated


def _is_login() -> bool:
    return current_login.http_request() is not None


def _with_promises(new: Schedule, old: Schedule, *, may_shorten: bool) -> Schedule:
    """Let the existing backups stay for as long as they would have without this change."""
    if may_shorten:
        return replace(new, released_at=clock.now())
    new = replace(new, promises=old.promises, released_at=old.released_at)
    if new == old:
        return old
    # The clock may be behind the backups, or far ahead.
    times = [clock.now(), *(one.steady_time for one in node_backups.reports_of(old))]
    promises = retention.with_promise(old.promises, old.promise(_after_backups(old)), min(times))
    return replace(new, promises=tuple(promises))


def _after_backups(schedule: Schedule) -> float:
    return max([clock.now(), *(one.ended_at for one in node_backups.reports_of(schedule))])


def _require_allowed(name: str) -> None:
    current_login.require_own_person("change backups")
    backup_plans.check_name(name)
    _require_confirmed()
    if len(SCHEDULES.read_all().keys() - {name}) >= SCHEDULES_MAX:
        raise BackupError(f"A region has at most {SCHEDULES_MAX} schedules. Remove one first.")


def _require_confirmed() -> None:
    if node_confirmation.is_rehearsal():
        raise BackupError(rehearsal_mark.REFUSAL)
    if not node_confirmation.is_confirmed():
        raise BackupError("This node makes no backups while it is unconfirmed. Confirm it first.")


def _test_target(plan: Plan, own: Secrets) -> None:
    if not KEY_BYTES_MIN <= len(own.key) <= KEY_CHARS_MAX:
        raise BackupError(
            f"The backup key needs {KEY_BYTES_MIN} to {KEY_CHARS_MAX} characters. "
            "`openssl rand -hex 32` generates one."
        )
    if plan.is_s3:
        if not own.secret_key:
            raise BackupError("Give the secret key that belongs to the access key.")
        bucket, _ = backup_plans.bucket_and_prefix(plan.destination)
        is_own_key = AccessKey.objects.filter(access_key_id=plan.access_key).exists()
        if is_own_key and selectors.find_bucket(bucket):
            raise BackupError(
                f"The bucket {bucket} and its access key belong to this region, so each backup "
                "would hold the earlier ones and be lost with them. Choose a bucket elsewhere."
            )
    destination_of(plan, own.secret_key, patience_seconds=0).prepare()


def remove(name: str, *, author: str) -> None:
    """Remove a schedule and its key. Its backups stay."""
    current_login.require_own_person("change backups")
    schedule = _chosen(name)[name]
    write_register(SCHEDULES, name, None, author=author)
    with audit_trail.collect_changes():
        kinds: tuple[Kind[Any], ...] = ORDERS, REPORTS
        for kind in kinds:
            for key in kind.read_all():
                if key.startswith(f"{schedule.id}/"):
                    write_register(kind, key, None)
        for key, source in SOURCES.read_all().items():
            if source.schedule_id == schedule.id and not source.serves_restore:
                write_register(SOURCES, key, None)


def take_over(name: str, *, expire_others: bool = False, author: str) -> None:
    """Say that this instance is the region, and that the others at the destination have ended.

    Args:
        expire_others: Their backups then expire like its own. Otherwise they stay.
    """
    _require_allowed(name)
    if expire_others and _is_login():
        raise BackupError(
            "Only a command on a node lets another instance's backups expire, so that a stolen "
            "login cannot: run `rs3gw backup take-over --expire-others` there, without --url."
        )
    old = _chosen(name)[name]
    ended = {(one.line, one.expires): one for one in old.ended_lines}
    # They may have made a backup since the last look. A clock that is ahead must not cover more.
    steady = (one.steady_time + 2 * old.interval_seconds for one in node_backups.reports_of(old))
    now = min([clock.now(), *steady])
    for last in other_instances.last_backups(old):
        one = EndedLine(line=line_of(last), until=max(now, time_of(last)), expires=expire_others)
        ended[one.line, one.expires] = one
    file = old.restored_from and f"{old.address}/{old.restored_from.rpartition('/')[2]}"
    schedule = replace(old, ended_lines=tuple(ended.values()), restored_from=file)
    write_register(SCHEDULES, name, schedule, author=author)
    # That backup tells a later restore which line is the region's.
    _give_orders(schedule, _node_ids(""), is_stop=False)


def order(*, is_stop: bool, name: str = "", node: str = "") -> None:
    """Start or stop backups: of all schedules and nodes, unless one is named."""
    _require_confirmed()
    current_login.require_own_person("start or stop backups")
    node_ids = _node_ids(node)
    for one, schedule in _chosen(name).items():
        _give_orders(schedule, node_ids, is_stop=is_stop)
        what = "order to stop the backup" if is_stop else "order to back up"
        audit_trail.record_change(what, one, None, {"nodes": node_ids})


def _give_orders(
    schedule: Schedule, node_ids: list[str], *, is_stop: bool, is_first: bool = False
) -> None:
    # A node may begin its first backup before the order arrives, and must not make two.
    given = Order(id="" if is_first else secrets.token_hex(8), at=clock.now(), is_stop=is_stop)
    by_login_at = given.at if _is_login() and not is_stop else 0.0
    # The audit log gets one line from the caller, not one for each node.
    with audit_trail.collect_changes():
        for key in {key_of(schedule, node_id) for node_id in node_ids}:
            latest = max(by_login_at, (ORDERS.read(key) or given).by_login_at)
            write_register(ORDERS, key, replace(given, by_login_at=latest))


def _chosen(name: str) -> dict[str, Schedule]:
    chosen = {one: value for one, value in SCHEDULES.read_all().items() if name in ("", one)}
    if not chosen:
        raise NoSuchSchedule(
            f"There is no backup schedule{' of that name' if name else ''}. "
            "`rs3gw backup schedule FOLDER` makes one."
        )
    return chosen


def _node_ids(node: str) -> list[str]:
    known = node_backups.node_ids()
    if node and node not in known:
        raise BackupError(f"This region has no node of that name, only {', '.join(known)}.")
    return [node] if node else known
