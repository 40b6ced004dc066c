"""`/api/backups`: schedules, and the backups of every node."""

from dataclasses import asdict, dataclass

from rest_framework import serializers
from rest_framework.request import Request
from rest_framework.views import APIView

from rs3gw.backup import restore_api, scheduling
from rs3gw.backup.region import backup_sources
from rs3gw.backup.scheduling import MAY_CHANGE, MAY_SEE
from rs3gw.backup_status import kept_backups, node_backups
from rs3gw.backup_status.backup_registers import SCHEDULES
from rs3gw.backup_status.core.backup_plans import DEFAULT_NAME, Contents, Plan, Scope
from rs3gw.backup_status.kept_backups import KeptBackup
from rs3gw.backup_status.node_backups import NodeBackup
from rs3gw.common.rest.api_access import Access
from rs3gw.common.rest.api_operations import Data, Serializer, operation, serializer_of
from rs3gw.common.rest.api_paths import api_path


@dataclass(frozen=True, kw_only=True)
class BackupSchedule(Plan):
    """A schedule without its secrets."""

    name: str


@dataclass(frozen=True, slots=True, kw_only=True)
class Backups:
    """The schedules of this region, and what each node has made of them."""

    schedules: list[BackupSchedule]
    nodes: list[NodeBackup]
    kept: list[KeptBackup]
    generated_key: str


serializer_of(
    NodeBackup,
    is_up="False while the node is down, joining or unconfirmed.",
    state="Of the latest attempt.",
    total_bytes="An estimate while it is written; 0 if there is none.",
    problem="Why the last backup failed or is incomplete. It stays until one succeeds.",
    last_backup_at="When the last backup that passed its check began.",
    notes="Limits of that backup.",
    importing_buckets="Up to 20 buckets of which that backup lacks objects, because an import had "
    "not copied them yet.",
    scope="With `region`, the schedule has one entry, for the node that is in charge.",
    last_sent_bytes="What that backup has added to the destination.",
    needed_keys="The encryption keys that objects needed at the last trial restore.",
    trial_passed_at="When a sample of a region's backup was last restored as a trial.",
    monthly_check_bytes="About what checks download in 30 days.",
    full_check_seconds="How long they take to read all of the last backup; 0 if they read nothing.",
)
serializer_of(
    KeptBackup,
    instance="The restored instance of the region that made it; empty for the original.",
    health="Only a `whole` one restores everything; `problem` says why another does not.",
    size_bytes="Of its objects. Backups share them at the destination.",
    lost_count="The versions that it cannot restore; `lost` names the first.",
    importing_count="The buckets of which it lacks objects, because an import had not copied them "
    "yet; `importing_buckets` names the first 20.",
    key_arns="The encryption keys that its objects need; null if it does not say.",
    needs_attention="Whether it raises the condition `backup_damaged`.",
)
BackupsSerializer = serializer_of(
    Backups, generated_key="Only for the request that creates a schedule. A restore needs it."
)


def _text(help_text: str) -> serializers.CharField:
    return serializers.CharField(required=False, allow_blank=True, help_text=help_text)


def _period(name: str) -> serializers.IntegerField:
    help_text = f"For so many {name}s, the first backup of each {name} stays too."
    return serializers.IntegerField(required=False, help_text=help_text)


class BackupScheduleNameSerializer(Serializer):
    """The name of a backup schedule."""

    name = serializers.CharField(default=DEFAULT_NAME, help_text="The schedule's name.")


class SaveBackupScheduleSerializer(BackupScheduleNameSerializer):
    """A schedule. Omitted fields stay as they are, or get their defaults in a new one."""

    destination = _text("A folder on each node, or `s3://bucket/prefix`.")
    contents = serializers.ChoiceField([one.value for one in Contents], required=False)
    interval_seconds = serializers.IntegerField(required=False, help_text="By default a day.")
    start_time = _text("The time of day in UTC from which intervals count; by default `02:00`.")
    keep = serializers.IntegerField(
        required=False,
        help_text="The newest backups; by default 7. Those that exist stay until their old time.",
    )
    keep_days = _period("day")
    keep_weeks = _period("week")
    keep_months = _period("month")
    scope = serializers.ChoiceField(
        [one.value for one in Scope],
        required=False,
        help_text="`region` by default; `node` for a full file of each node, or other contents.",
    )
    limit_bytes_per_second = serializers.IntegerField(required=False, help_text="0 for none.")
    monthly_read_back_bytes = serializers.IntegerField(
        required=False,
        help_text="What checks may download in 30 days; by default 1 GiB.",
    )
    endpoint = _text("The address of the S3 endpoint.")
    signing_region = _text("By default `us-east-1`.")
    access_key = _text("For the S3 endpoint.")
    secret_key = _text("For the S3 endpoint.")
    key = _text("Encrypts the backups; at least 32 characters. By default it is generated.")


class TakeOverBackupsSerializer(BackupScheduleNameSerializer):
    """The schedule whose destination has backups of other instances of the region."""

    expire_others = serializers.BooleanField(
        default=False, help_text="Let those expire like its own. Only for a command on a node."
    )


class BackupOrderSerializer(Serializer):
    """Which backups to start or stop."""

    name = serializers.CharField(
        default="", allow_blank=True, help_text="A schedule; by default all."
    )
    node = serializers.CharField(default="", allow_blank=True, help_text="A node; by default all.")


def _backups(*, name: str = "", node: str = "", generated_key: str = "") -> Backups:
    return Backups(
        schedules=[
            BackupSchedule(name=one, **asdict(schedule.plan))
            for one, schedule in sorted(SCHEDULES.read_all().items())
            if name in ("", one)
        ],
        nodes=[
            one
            for one in node_backups.statuses()
            if name in ("", one.schedule)
            and (node in ("", one.node_id) or one.scope == Scope.REGION)
        ],
        kept=[one for one in kept_backups.of_region() if name in ("", one.schedule)],
        generated_key=generated_key,
    )


def _order(data: Data, *, is_stop: bool) -> Backups:
    chosen = {"name": data["name"], "node": data["node"]}
    scheduling.order(is_stop=is_stop, **chosen)
    return _backups(**chosen)


class BackupsView(APIView):
    access = Access(read=MAY_SEE)

    @operation("backups", answer=BackupsSerializer)
    def get(self, request: Request) -> Backups:
        """Show the backup schedules, and the last backup of every node."""
        return _backups()


class ScheduleView(APIView):
    access = Access(change=MAY_CHANGE)

    @operation("backups_schedule", body=SaveBackupScheduleSerializer, answer=BackupsSerializer)
    def post(self, request: Request, data: Data) -> Backups:
        """Create or change a schedule for all nodes. A new destination gets a backup at once."""
        key = scheduling.save(data["name"], data, author=request.user.get_username())
        return _backups(name=data["name"], generated_key=key)


class UnscheduleView(APIView):
    access = Access(change=MAY_CHANGE)

    @operation("backups_unschedule", body=BackupScheduleNameSerializer, answer=BackupsSerializer)
    def post(self, request: Request, data: Data) -> Backups:
        """Remove a schedule. Its backups stay."""
        scheduling.remove(data["name"], author=request.user.get_username())
        return _backups()


class TakeOverView(APIView):
    access = Access(change=MAY_CHANGE)

    @operation("backups_take_over", body=TakeOverBackupsSerializer, answer=BackupsSerializer)
    def post(self, request: Request, data: Data) -> Backups:
        """Say that the region's other instances at a destination have ended, and back up."""
        scheduling.take_over(**data, author=request.user.get_username())
        return _backups(name=data["name"])


class AcceptLossesView(APIView):
    access = Access(change=MAY_CHANGE)

    @operation("backups_accept_losses", answer=BackupsSerializer)
    def post(self, request: Request) -> Backups:
        """End the condition about the backups that are damaged or missing now."""
        backup_sources.accept_losses()
        return _backups()


class NowView(APIView):
    access = Access(change=MAY_CHANGE)

    @operation("backups_now", body=BackupOrderSerializer, answer=BackupsSerializer)
    def post(self, request: Request, data: Data) -> Backups:
        """Back up now."""
        return _order(data, is_stop=False)


class StopView(APIView):
    access = Access(change=MAY_CHANGE)

    @operation("backups_stop", body=BackupOrderSerializer, answer=BackupsSerializer)
    def post(self, request: Request, data: Data) -> Backups:
        """Stop the running backups. The schedules go on."""
        return _order(data, is_stop=True)


urlpatterns = [
    api_path("backups", BackupsView.as_view(), "backups"),
    api_path("backups/schedule", ScheduleView.as_view(), "backups-schedule"),
    api_path("backups/unschedule", UnscheduleView.as_view(), "backups-unschedule"),
    api_path("backups/take-over", TakeOverView.as_view(), "backups-take-over"),
    api_path("backups/accept-losses", AcceptLossesView.as_view(), "backups-accept-losses"),
    api_path("backups/now", NowView.as_view(), "backups-now"),
    api_path("backups/stop", StopView.as_view(), "backups-stop"),
    *restore_api.urlpatterns,
]
