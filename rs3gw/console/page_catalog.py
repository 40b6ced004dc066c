"""Every page and action of the admin, for the menu, "Diagnosis", "All pages" and the search.

A page that opens without arguments needs a line here; a test checks that.
"""

from collections.abc import Callable, Iterator
from dataclasses import dataclass
from itertools import chain

from django.conf import settings
from django.urls import NoReverseMatch, reverse

from rs3gw.people.core.roles import ADMIN_ONLY, CONFIRM_NODE


@dataclass(frozen=True, slots=True)
class Page:
    """A page, by the name of its URL.

    Attributes:
        keywords: Other words that people search for, such as Amazon's and MinIO's terms.
        permission: Needed to use the page; "" if every role may.
        manual: The page or section of the manual that "Help" opens, on this page and on the pages
            below its URL. An action may leave it out, and gets that of the page above it.
    """

    label: str
    name: str
    meaning: str = ""
    keywords: str = ""
    permission: str = ""
    manual: str = ""

    @property
    def url(self) -> str:
        return url_of(self.name)

    def is_offered(self, has_perm: Callable[[str], bool]) -> bool:
        """Return whether this node has the page, and a user may use it."""
        return bool(self.url) and (not self.permission or has_perm(self.permission))


CHAPTERS = {
    "Storage": (
        Page(
            "Overview",
            "admin:index",
            "Whether your data is where it should be.",
            keywords="home dashboard status health capacity space metrics sync lag checklist",
            manual="docs/reference/console.md#the-overview",
        ),
        Page(
            "Buckets",
            "admin:buckets",
            "Browse, upload, share and delete objects.",
            keywords="files folders browser download presigned link",
            manual="docs/reference/buckets.md",
        ),
        Page(
            "Usage",
            "admin:usage",
            "Size, growth and traffic by bucket and user.",
            keywords="billing cost reports statistics storage lens du",
            manual="docs/reference/usage.md",
        ),
        Page(
            "Encryption keys",
            "admin:encryption-keys",
            "For SSE-KMS.",
            "kms vault openbao",
            manual="docs/reference/encryption-keys.md",
        ),
        Page(
            "Storage classes",
            "admin:replication_storageclass_changelist",
            "Endpoints that old objects move to.",
            keywords="tiers tiering transition glacier archive cold",
            manual="docs/reference/storage-classes.md",
        ),
        Page(
            "Notifications",
            "admin:notifications",
            "Targets that receive the events of buckets.",
            keywords="webhooks sns sqs lambda nats amqp rabbitmq redis destinations",
            manual="docs/reference/notifications.md",
        ),
    ),
    "Access": (
        Page(
            "Access keys",
            "admin:access",
            "The users and keys of applications.",
            keywords="iam credentials secret service accounts svcacct identity rotate",
            manual="docs/guide/access-keys.md",
        ),
        Page(
            "Groups",
            "admin:s3_s3group_changelist",
            "Users that share policies.",
            keywords="iam",
            manual="docs/guide/access-keys.md#named-policies-and-groups",
        ),
        Page(
            "Policies",
            "admin:s3_s3policy_changelist",
            "What users and groups may do.",
            keywords="iam policy permissions",
            manual="docs/guide/access-keys.md#named-policies-and-groups",
        ),
        Page(
            "Sessions",
            "admin:access-sessions",
            "Temporary credentials.",
            keywords="sts assume role",
            manual="docs/reference/temporary-credentials.md",
        ),
        Page(
            "Teams and users",
            "admin:s3_s3user_changelist",
            "Their quotas and own policies.",
            keywords="iam tenants account quota",
            manual="docs/guide/access-keys.md#accounts-and-users",
        ),
        Page(
            "All access keys",
            "admin:s3_accesskey_changelist",
            "The keys of all users in one list.",
            manual="docs/guide/access-keys.md#replace-or-revoke-a-key",
        ),
        Page(
            "People",
            "admin:auth_user_changelist",
            "Who may log in to this admin.",
            keywords="administrators operators users roles logins sso",
            permission="auth.view_user",
            manual="docs/guide/users.md",
        ),
        Page(
            "Teams",
            "admin:teams",
            "Who owns buckets. Members see only those of their teams.",
            keywords="accounts members tenants owners self-service",
            permission="auth.view_user",
            manual="docs/guide/teams.md",
        ),
        Page(
            "API tokens",
            "admin:people_apitoken_changelist",
            "Logins of scripts and the command line.",
            keywords="cli rest",
            permission="people.view_apitoken",
            manual="docs/guide/users.md#tokens-for-scripts",
        ),
        Page(
            "Your login",
            "mfa_index",
            "Your password and second factor.",
            keywords="mfa 2fa totp authenticator profile account",
            manual="docs/guide/users.md#second-factor-and-single-sign-on",
        ),
        Page(
            "Audit log",
            "admin:audit_auditentry_changelist",
            "Who did what.",
            keywords="cloudtrail history logs",
            permission="audit.view_auditentry",
            manual="docs/guide/users.md#the-audit-log",
        ),
    ),
    "Replication": (
        Page(
            "Mirrors",
            "admin:mirrors",
            "Keep a copy of everything in another region.",
            keywords="site replication standby two sites disaster recovery dr multisite",
            permission="replication.change_replicationregion",
            manual="docs/reference/mirrors.md",
        ),
        Page(
            "Rules",
            "admin:replication_bucketreplicationconfig_changelist",
            "Which objects are copied to which region.",
            keywords="bucket replication crr cross-region filter transforms resync mirror rpo",
            manual="docs/guide/rules.md",
        ),
        Page(
            "Fail-over",
            "admin:failover",
            "Switch the main region, or run a drill.",
            keywords="failback take over promote standby switchover disaster recovery dr",
            manual="docs/guide/fail-over.md",
        ),
        Page(
            "Events",
            "admin:events",
            "Changes that do not arrive, and why.",
            keywords="failures failed errors parked retry backlog queue",
            manual="docs/reference/console.md#events",
        ),
        Page(
            "Conflicts",
            "admin:storage_conflictrecord_changelist",
            "Concurrent writes that wait for a decision.",
            manual="docs/reference/conflicts.md#decide-conflicts",
        ),
        Page(
            "Links",
            "admin:replication_peerlink_changelist",
            "Round trip and time left of each link, or why nothing is sent. Pause or force it.",
            keywords="circuit breakers latency backlog",
            manual="docs/reference/monitoring.md#why-a-node-or-region-is-cut-off",
        ),
        Page(
            "Bandwidth",
            "admin:replication_bandwidthlimit_changelist",
            "Limits for traffic to other regions.",
            keywords="throttle speed rate schedule",
            manual="docs/reference/bandwidth.md",
        ),
        Page(
            "Grants",
            "admin:replication_replicationgrant_changelist",
            "Teams that may write their own rules.",
            keywords="putbucketreplication role",
            manual="docs/reference/grants.md",
        ),
        Page(
            "Held deletes",
            "admin:replication_deletehold_changelist",
            "Deletes from another region that you can undo, or that wait for you.",
            keywords="approve guard undo deleted",
            manual="docs/reference/mirrors.md#undo-deletes",
        ),
        Page(
            "Held changes",
            "admin:held-changes",
            "Weaker settings and deleted buckets from a mirror's other region.",
            keywords="approve reject pending standby history retention",
            manual="docs/reference/mirrors.md#changes-that-wait-for-approval",
        ),
        Page(
            "Quarantine",
            "admin:replication_quarantinedversion_changelist",
            "Objects found only on a node that returned after a long downtime.",
            manual="docs/alerts.md#rs3gwquarantine",
        ),
    ),
    "Regions and nodes": (
        Page(
            "Regions",
            "admin:replication_replicationregion_changelist",
            "Paired regions and S3 endpoints.",
            keywords="sites remote targets peers zones",
            manual="docs/reference/connect-a-region.md",
        ),
        Page(
            "Nodes",
            "admin:nodes",
            "Add, drain and remove nodes.",
            keywords="servers cluster pools decommission maintenance",
            manual="docs/guide/nodes.md",
        ),
        Page(
            "Disks",
            "admin:disks",
            "Add, drain and replace the disks of this node.",
            keywords="drives volumes mount jbod raid",
            manual="docs/reference/disks.md",
        ),
        Page(
            "Backups",
            "admin:backups",
            "Schedules, and the state of each kept backup.",
            keywords="back up snapshot",
            manual="docs/guide/backups.md",
        ),
        Page(
            "Contents of a backup",
            "admin:backup-contents",
            "See its buckets and folders, and restore from there.",
            keywords="recover deleted",
            permission=ADMIN_ONLY,
            manual="docs/reference/restore-objects.md",
        ),
        Page(
            "Schedule backups",
            "admin:backup-schedule",
            "To a folder or an S3 endpoint.",
            permission=ADMIN_ONLY,
            manual="docs/reference/backup.md#schedule-backups",
        ),
        Page(
            "Protection",
            "admin:protection",
            "How many disks or nodes may fail, and the objects that have less than that.",
            keywords="degraded redundancy under-replicated erasure coding parity raid",
            permission="cluster.view_node",
            manual="docs/reference/protection.md",
        ),
        Page(
            "Change the protection",
            "admin:protection-change",
            "See what it costs if more or fewer disks may fail, and set that.",
            permission="cluster.view_node",
            manual="docs/guide/protection.md",
        ),
        Page(
            "Objects that were on failed disks",
            "admin:lost-objects",
            "What a failed disk of this node had, and has not been restored.",
            keywords="lost missing",
            manual="docs/reference/dead-disk.md",
        ),
        Page(
            "Running work",
            "admin:work",
            "Copies, repairs and other long jobs.",
            keywords="batch operations progress backfill",
            manual="docs/reference/console.md#outcomes-of-jobs",
        ),
        Page(
            "Replace a disk, back up, upgrade",
            "admin:maintenance",
            "The steps and commands.",
            keywords="backups restore update maintenance drive",
            manual="docs/guide/nodes.md#replace-a-node",
        ),
        Page(
            "Join tokens",
            "admin:cluster_jointoken_changelist",
            "Invitations for new nodes.",
            keywords="approve",
            manual="docs/guide/nodes.md#add-a-node",
        ),
    ),
    "Operation": (
        Page(
            "Alerts",
            "admin:alerts",
            "What fires, and who is notified.",
            keywords="alarms cloudwatch monitoring mute",
            manual="docs/alerts.md",
        ),
        Page(
            "Settings",
            "admin:settings",
            "The settings of this node.",
            keywords="configuration environment variables tls certificate kms oidc prometheus",
            manual="docs/reference/settings.md",
        ),
        Page(
            "API",
            "api-docs",
            "The REST API, to read and try.",
            keywords="swagger openapi documentation",
            manual="docs/reference/api.md",
        ),
        Page(
            "Manual",
            "admin:manual",
            "The guide and the reference of this release.",
            keywords="help documentation docs handbook runbooks",
            manual="docs/README.md",
        ),
    ),
}

# The pages that explain a problem. Daily work needs none of them.
DIAGNOSIS_CHAPTERS = {
    "Questions": (
        Page(
            "Trace an object",
            "admin:trace",
            "Where a key is, and why it is missing elsewhere.",
            keywords="replication status find",
            manual="docs/guide/rules.md#does-it-work",
        ),
        Page(
            "Why was this denied?",
            "admin:access-check",
            "Find the statement that decides a request.",
            keywords="accessdenied access 403 forbidden policy simulator explain",
            manual="docs/guide/access-keys.md#why-was-this-denied",
        ),
        Page(
            "Outage simulator",
            "admin:outage",
            "What happens if a node or link fails.",
            keywords="quorum failure",
            manual="docs/reference/protection.md#what-may-fail",
        ),
        Page(
            "Changes of settings",
            "admin:replication_registerrevision_changelist",
            "Earlier values of rules, regions and teams.",
            keywords="change history revisions",
            manual="docs/reference/console.md#diagnosis",
        ),
    ),
    "Inside replication": (
        Page(
            "Lanes",
            "admin:replication_lane_changelist",
            "One lane for each destination, with its progress. You can pause and resume them.",
            manual="docs/reference/console.md#pause-replication",
        ),
        Page(
            "Event log",
            "admin:replication_replicationeventrecord_changelist",
            "Every change that this node has written, until all other nodes have it.",
            manual="docs/reference/console.md#events",
        ),
        Page(
            "Deliveries",
            "admin:replication_delivery_changelist",
            "Changes that did not arrive at once, with the next attempt or the reason.",
            manual="docs/reference/console.md#events",
        ),
        Page(
            "Jobs between regions",
            "admin:replication_copyjob_changelist",
            "Copies of whole buckets, and of changes that a region missed while it was down.",
            manual="docs/reference/console.md#outcomes-of-jobs",
        ),
        Page(
            "Comparisons",
            "admin:replication_comparison_changelist",
            "Differences between this node's index and another node's, and what was repaired.",
            keywords="anti-entropy",
            manual="docs/reference/comparisons.md",
        ),
        Page(
            "Registers",
            "admin:replication_register_changelist",
            "Settings, rules, regions and teams, as all nodes share them.",
            manual="docs/reference/console.md#diagnosis",
        ),
    ),
    "Inside nodes": (
        Page(
            "Background tasks",
            "admin:tasks",
            "When routine work last ran.",
            keywords="worker celery scanner cron",
            permission="cluster.view_node",
            manual="docs/reference/monitoring.md#background-tasks",
        ),
        Page(
            "Nodes in detail",
            "admin:cluster_node_changelist",
            "Versions, addresses and the cluster secret.",
            manual="docs/guide/nodes.md",
        ),
        Page(
            "Connections between nodes",
            "admin:cluster_peerview_changelist",
            "Which node reaches which.",
            keywords="network heartbeats",
            manual="docs/reference/monitoring.md#why-a-node-or-region-is-cut-off",
        ),
        Page(
            "State history",
            "admin:cluster_nodetransition_changelist",
            "Every start, join and failure of a node.",
            manual="docs/reference/console.md#diagnosis",
        ),
        Page(
            "Removed nodes",
            "admin:cluster_removednode_changelist",
            "Nodes that may not return.",
            manual="docs/guide/nodes.md#remove-a-node",
        ),
        Page(
            "Evictions",
            "admin:replication_eviction_changelist",
            "Nodes that were down for so long that changes are no longer kept for them.",
            manual="docs/alerts.md#rs3gwnodeevicted",
        ),
        Page(
            "Leaves",
            "admin:cluster_leaverun_changelist",
            "Every attempt of this node to leave the cluster.",
            manual="docs/guide/nodes.md#remove-a-node",
        ),
    ),
    "Inside storage": (
        Page(
            "Buckets in detail",
            "admin:storage_bucket_changelist",
            "Deleted and hidden buckets too.",
            manual="docs/reference/buckets.md#when-a-bucket-is-deleted",
        ),
        Page(
            "Index of all versions",
            "admin:storage_objectversion_changelist",
            "Every version that this node knows.",
            keywords="objects delete markers",
            manual="docs/reference/console.md#beside-millions-of-objects",
        ),
        Page(
            "Multipart uploads",
            "admin:storage_multipartupload_changelist",
            "Uploads that are not finished.",
            keywords="incomplete parts",
            manual="docs/reference/quotas.md#multipart-uploads",
        ),
        Page(
            "Placement",
            "admin:placement",
            "The share of the objects that each node keeps.",
            keywords="map weight rebalance",
            manual="docs/reference/placement.md",
        ),
        Page(
            "Healing jobs",
            "admin:replication_healingjob_changelist",
            "Jobs that find missing copies, rebuild lost ones and check stored data for damage.",
            keywords="scrub bitrot repair",
            manual="docs/reference/copies.md#jobs",
        ),
        Page(
            "Queued files",
            "admin:replication_healingitem_changelist",
            "What this node has yet to fetch, check, move or delete.",
            manual="docs/reference/copies.md#the-queue",
        ),
        Page(
            "Damaged copies",
            "admin:replication_damagedbody_changelist",
            "Damaged files. They were moved to quarantine and fetched again from another node.",
            keywords="corrupt bitrot",
            manual="docs/reference/lost-bodies.md",
        ),
    ),
}

DIAGNOSIS = Page(
    "Diagnosis",
    "admin:diagnosis",
    keywords="troubleshoot debug inner workings",
    manual="docs/reference/console.md#diagnosis",
)
ALL_PAGES = Page(
    "All pages", "admin:inner", keywords="more menu", manual="docs/reference/console.md"
)

ACTIONS = (
    Page("New bucket", "admin:storage_bucket_add", keywords="mb", permission="storage.add_bucket"),
    Page(
        "New rule",
        "admin:replication_bucketreplicationconfig_add",
        keywords="replication replicate copy a bucket",
        permission="replication.add_bucketreplicationconfig",
    ),
    Page(
        "Mirror this region",
        "admin:mirror-new",
        keywords="new site replication standby offer",
        permission="replication.change_replicationregion",
        manual="docs/reference/mirrors.md#steps",
    ),
    Page(
        "Keep a copy of another region",
        "admin:mirror-join",
        keywords="mirror token join accept standby",
        permission="replication.change_replicationregion",
        manual="docs/reference/mirrors.md#steps",
    ),
    Page(
        "Refill a rebuilt region",
        "admin:mirror-refill",
        keywords="lost site disaster",
        permission="replication.change_replicationregion",
        manual="docs/reference/mirrors.md#a-rebuilt-region",
    ),
    Page(
        "New user with a key",
        "admin:access-new",
        keywords="iam service account application",
        permission="s3.change_accesskey",
    ),
    Page(
        "New access key",
        "admin:s3_accesskey_add",
        keywords="credentials",
        permission="s3.add_accesskey",
    ),
    Page(
        "New user", "admin:s3_s3user_add", keywords="tenant s3 account", permission="s3.add_s3user"
    ),
    Page(
        "New team",
        "admin:team-new",
        keywords="member owner",
        permission="auth.change_user",
        manual="docs/guide/teams.md#create-a-team",
    ),
    Page("New group", "admin:s3_s3group_add", keywords="iam", permission="s3.add_s3group"),
    Page("New policy", "admin:s3_s3policy_add", keywords="iam", permission="s3.add_s3policy"),
    Page(
        "New person",
        "admin:auth_user_add",
        keywords="user administrator operator login",
        permission="auth.add_user",
    ),
    Page(
        "New grant",
        "admin:replication_replicationgrant_add",
        permission="replication.add_replicationgrant",
    ),
    Page(
        "New bandwidth limit",
        "admin:replication_bandwidthlimit_add",
        keywords="throttle",
        permission="replication.add_bandwidthlimit",
    ),
    Page(
        "New storage class",
        "admin:replication_storageclass_add",
        keywords="tier",
        permission="replication.add_storageclass",
    ),
    Page(
        "New alert rule",
        "admin:alert-rule",
        keywords="alarm",
        permission="alerts.change_alertrule",
        manual="docs/alerts.md#rules",
    ),
    Page(
        "New webhook for alerts",
        "admin:alert-channel",
        keywords="channel slack chat",
        permission="alerts.change_alertchannel",
        manual="docs/alerts.md#channels",
    ),
    Page(
        "New webhook for bucket events",
        "admin:notification-target",
        keywords="notification target queue",
        permission="notifications.change_notificationtarget",
        manual="docs/reference/notifications.md#targets",
    ),
    Page(
        "Add a node",
        "admin:cluster_jointoken_add",
        keywords="join token server expand pool scale",
        permission="cluster.add_jointoken",
    ),
    Page(
        "Connect a region",
        "admin:connect",
        keywords="new pair site remote target s3 endpoint aws amazon",
        permission="replication.add_replicationregion",
    ),
    Page(
        "Enter a pairing key by hand",
        "admin:replication_replicationregion_add",
        permission="replication.add_replicationregion",
    ),
    Page(
        "Open a bucket to another region",
        "admin:open-bucket",
        keywords="cross-account",
        permission="replication.change_replicationregion",
        manual="docs/reference/connect-a-region.md#what-a-region-accepts",
    ),
    Page(
        "Run a fail-over drill",
        "admin:failover",
        keywords="test rehearse",
        permission="replication.change_lane",
    ),
    Page(
        "Pause all replication",
        "admin:pause",
        keywords="stop suspend",
        permission="replication.change_lane",
        manual="docs/reference/console.md#pause-replication",
    ),
    Page(
        "Move from MinIO",
        "admin:minio",
        keywords="import migrate migration",
        permission=ADMIN_ONLY,
        manual="docs/guide/move-from-minio.md",
    ),
    Page(
        "Set the mail server",
        "admin:mail-server",
        keywords="smtp email",
        permission="alerts.change_alertchannel",
        manual="docs/alerts.md#channels",
    ),
    Page("Change your password", "admin:password_change", manual="docs/guide/users.md"),
    Page(
        "Unknown files",
        "admin:unknown_files",
        keywords="orphans garbage",
        permission="cluster.view_node",
        manual="docs/reference/backup.md#unknown-files",
    ),
    Page(
        "Rehearsal",
        "admin:rehearsal",
        keywords="rehearse",
        permission="replication.view_healingjob",
        manual="docs/reference/rehearsal.md",
    ),
    Page(
        "Accept losses of backups",
        "admin:backup-losses",
        permission=ADMIN_ONLY,
        manual="docs/reference/backup.md#kept-backups",
    ),
    Page(
        "Instances",
        "admin:instances",
        keywords="twice duplicate",
        permission="replication.view_replicationregion",
        manual="docs/reference/instances.md",
    ),
    Page(
        "Confirm this node",
        "admin:confirmation",
        keywords="restored unconfirmed",
        permission=CONFIRM_NODE,
        manual="docs/reference/backup.md#unconfirmed-nodes",
    ),
)


# The manual's sections for pages that are not listed above, because they need a bucket or another
# argument, or are only for members. Without a line here, a page gets that of the page above it.
MANUAL_OF_UNLISTED_PAGES = {
    "admin:bucket-history": "docs/reference/history.md",
    "admin:bucket-setting": "docs/reference/buckets.md#settings",
    "admin:bucket-settings": "docs/reference/buckets.md#settings",
    "admin:bucket-space": "docs/reference/finding.md#space",
    "admin:choose-delete-undo": "docs/reference/mirrors.md#undo-deletes",
    "admin:find-objects": "docs/reference/finding.md#search",
    "admin:my-keys": "docs/guide/teams.md#keys",
    "admin:node-overview": "docs/reference/console.md#the-overview",
    "admin:refusals": "docs/reference/connect-a-region.md#what-a-region-accepts",
    "admin:restore-bucket": "docs/reference/history.md#restore",
    "admin:restore-from-backup": "docs/reference/restore-objects.md",
    "admin:search": "docs/reference/console.md#the-manual",
    "admin:team-rule": "docs/reference/members.md#rules",
}


def manual_sections() -> dict[str, str]:
    """Return the page or section of the manual for each page that has one, by its URL's name."""
    listed = {each.name: each.manual for each in chain(all_pages(), ACTIONS) if each.manual}
    return listed | MANUAL_OF_UNLISTED_PAGES


def all_pages() -> Iterator[Page]:
    return chain(*CHAPTERS.values(), *DIAGNOSIS_CHAPTERS.values(), [DIAGNOSIS, ALL_PAGES])


def url_of(name: str) -> str:
    """Return the URL of a page for the whole region, "" if this node does not have the page."""
    try:
        return reverse(name, settings.ROOT_URLCONF)
    except NoReverseMatch:
        return ""
