"""Django settings: the one place where RS3GW_* variables become values.

Every variable is read by a typed helper, so a bad value stops the start with a message that
names it. `docs/reference/settings.md` describes each one.
"""

import math
import secrets as _secrets
import sys
from datetime import timedelta
from pathlib import Path
from urllib.parse import quote

from rs3gw.common import check_hours, trusted_authorities
from rs3gw.common.environment import env_file, generated_key, urls
from rs3gw.common.environment.body_endpoint import body_endpoint
from rs3gw.common.environment.broker_url import broker_url
from rs3gw.common.environment.cpu_cores import PROCESSES_MAX, default_web_processes
from rs3gw.common.environment.database_url import database_settings
from rs3gw.common.environment.env import (
    envbool,
    envchoice,
    envduration,
    envfloat,
    envint,
    envlist,
    envsecret,
    envsize,
    envstr,
    is_set,
    require_both,
    secrets_with_bom,
    set_region_defaults,
)
from rs3gw.common.environment.join_grant import load as load_grant
from rs3gw.common.environment.mail_server import mail_server
from rs3gw.common.environment.offline_commands import is_offline
from rs3gw.common.environment.socket_directory import choose_socket_directory
from rs3gw.common.errors import SettingError
from rs3gw.common.installation import HOME, IS_INSTALLED
from rs3gw.common.web.proxy_headers import THIS_MACHINE, parse_networks
from rs3gw.django_settings import *  # noqa: F403  (Django reads them here)
from rs3gw.django_settings import logging_config, oidc_provider_settings
from rs3gw.people.core.roles import Role
from rs3gw.version import VERSION as RS3GW_VERSION  # noqa: F401  (others read it here)

env_file.load(envstr("RS3GW_ENV_FILE"))
BASE_DIR = HOME
_PORT = r"([0-5]?\d{1,4}|6[0-4]\d{3}|65[0-4]\d\d|655[0-2]\d|6553[0-5])"
_HOST_PORT = r"(\[[0-9a-fA-F:.]+\]|[^\s:/,]+):" + _PORT
_URL = {"pattern": r"https?://\S+", "allowed": "it must begin with https:// or http://"}
_NAME = r"[a-z0-9]([a-z0-9.-]{0,61}[a-z0-9])?"
_HOST_PORT_ALLOWED = "it must be host:port, with a port up to 65535"
_NAME_ALLOWED = "1 to 63 lower-case letters, digits, dots and hyphens"

# --- this node ------------------------------------------------------------------------------
_usual_data_dir = (Path.cwd() if IS_INSTALLED else HOME) / "data"
RS3GW_DATA_DIR = Path(envstr("RS3GW_DATA_DIR", str(_usual_data_dir))).resolve()
RS3GW_BIND_ADDR = envstr(
    "RS3GW_BIND_ADDR", "127.0.0.1:9000", pattern=_HOST_PORT, allowed=_HOST_PORT_ALLOWED
)
RS3GW_TLS_CERT = envstr("RS3GW_TLS_CERT")
RS3GW_TLS_KEY = envstr("RS3GW_TLS_KEY")
require_both(RS3GW_TLS_CERT=RS3GW_TLS_CERT, RS3GW_TLS_KEY=RS3GW_TLS_KEY)
RS3GW_REGION = envstr("RS3GW_REGION", "us-east-1", pattern=_NAME, allowed=_NAME_ALLOWED)
RS3GW_S3_DOMAIN = urls.domain("RS3GW_S3_DOMAIN", envstr("RS3GW_S3_DOMAIN"))
RS3GW_PUBLIC_URL = urls.public_url("RS3GW_PUBLIC_URL", envstr("RS3GW_PUBLIC_URL", **_URL))
_is_https_public = RS3GW_PUBLIC_URL.startswith("https://")
# A proxy terminates TLS then, most often on this machine.
_usual_proxies = THIS_MACHINE if _is_https_public and not RS3GW_TLS_CERT else ()
RS3GW_NAMED_PROXIES = parse_networks("RS3GW_TRUSTED_PROXIES", envlist("RS3GW_TRUSTED_PROXIES"))
RS3GW_TRUSTED_PROXIES = RS3GW_NAMED_PROXIES or parse_networks("", _usual_proxies)
RS3GW_SIGNATURE_V2_URLS = envbool("RS3GW_SIGNATURE_V2_URLS", default=True)
RS3GW_SSE_C_OVER_HTTP = envbool("RS3GW_SSE_C_OVER_HTTP", default=False)
RS3GW_DRAIN_SECONDS = envduration("RS3GW_DRAIN_SECONDS", 3, minimum=0, maximum=300)
RS3GW_DATABASE_URL = envstr(
    "RS3GW_DATABASE_URL", f"sqlite://{quote(str(RS3GW_DATA_DIR / 'rs3gw.sqlite3'))}"
)
_processes = default_web_processes(has_postgresql=RS3GW_DATABASE_URL.startswith("postgres"))
# Release 0.1.0 had one web process and so many readers.
RS3GW_READERS_MAX = envint("RS3GW_READERS_MAX", PROCESSES_MAX, minimum=0, maximum=PROCESSES_MAX)
RS3GW_WEB_PROCESSES = envint(
    "RS3GW_WEB_PROCESSES", min(_processes, RS3GW_READERS_MAX + 1), minimum=1, maximum=PROCESSES_MAX
)
# They have no effect, but files of settings that name them stay valid.
RS3GW_WEB_PROCESSES_MIN = envint("RS3GW_WEB_PROCESSES_MIN", 1, minimum=1, maximum=PROCESSES_MAX)
RS3GW_WEB_QUIET_SECONDS = envduration("RS3GW_WEB_QUIET", 15, minimum=1, maximum=86_400)
RS3GW_HOME_CORE = envbool("RS3GW_HOME_CORE", default=True)
RS3GW_HTTP_THREADS = envint("RS3GW_HTTP_THREADS", 32, minimum=2, maximum=512)
RS3GW_PEER_THREADS = envint("RS3GW_PEER_THREADS", 16, minimum=2, maximum=512)
_most_threads = RS3GW_HTTP_THREADS - max(1, RS3GW_HTTP_THREADS // 8)
RS3GW_REQUESTS_MAX = envint("RS3GW_REQUESTS_MAX", _most_threads, minimum=1, maximum=511)
if RS3GW_REQUESTS_MAX >= RS3GW_HTTP_THREADS:
    raise SettingError(
        "RS3GW_REQUESTS_MAX",
        str(RS3GW_REQUESTS_MAX),
        f"it must be less than RS3GW_HTTP_THREADS ({RS3GW_HTTP_THREADS}): threads must be left "
        "for health checks and the admin",
    )
RS3GW_REQUESTS_QUEUE_MAX = envint("RS3GW_REQUESTS_QUEUE_MAX", 2048, minimum=0, maximum=60_000)
# A limit that was set is for the whole node; without one, each web process has the default.
RS3GW_PROCESS_REQUESTS_MAX, RS3GW_PROCESS_QUEUE_MAX = (
    math.ceil(limit / RS3GW_WEB_PROCESSES) if is_set(name) else limit
    for name, limit in [
        ("RS3GW_REQUESTS_MAX", RS3GW_REQUESTS_MAX),
        ("RS3GW_REQUESTS_QUEUE_MAX", RS3GW_REQUESTS_QUEUE_MAX),
    ]
)
RS3GW_CONNECTIONS_MAX = envint("RS3GW_CONNECTIONS_MAX", 4096, minimum=10, maximum=60_000)
RS3GW_WORKER_THREADS = envint("RS3GW_WORKER_THREADS", 4, minimum=1, maximum=64)
RS3GW_CARRY_THREADS = envint("RS3GW_CARRY_THREADS", 8, minimum=1, maximum=64)
RS3GW_INLINE_BODY_MAX_BYTES = envsize(
    "RS3GW_INLINE_BODY_MAX", 16 * 1024, minimum=0, maximum=256 * 1024
)
RS3GW_OBJECT_SIZE_MAX_BYTES = envsize(
    "RS3GW_OBJECT_SIZE_MAX", 5 * 2**30, minimum=1, maximum=5 * 2**40
)
RS3GW_BLOB_GRACE_SECONDS = envduration("RS3GW_BLOB_GRACE", 3600, minimum=0, maximum=30 * 86_400)
RS3GW_LIFECYCLE_DAY_SECONDS = envint(
    "RS3GW_LIFECYCLE_DAY_SECONDS", 86_400, minimum=1, maximum=86_400
)
RS3GW_LIFECYCLE_WAIT_MAX_SECONDS = envduration(
    "RS3GW_LIFECYCLE_WAIT_MAX", 7 * 86_400, minimum=0, maximum=10 * 365 * 86_400
)
RS3GW_TRANSFORMS = envlist(
    "RS3GW_TRANSFORMS",
    pattern=r"[\w.]+:\w+",
    allowed="each transform must be package.module:function",
)
RS3GW_KEYRING = envsecret("RS3GW_KEYRING", bytes_min=32)
RS3GW_METRICS_TOKEN = envsecret("RS3GW_METRICS_TOKEN")
RS3GW_LOG_LEVEL = envchoice(
    "RS3GW_LOG_LEVEL", "info", {"debug", "info", "warning", "error"}
).upper()
RS3GW_LOG_FORMAT = envchoice("RS3GW_LOG_FORMAT", "text", {"text", "json"})
RS3GW_ACCESS_LOG = envchoice("RS3GW_ACCESS_LOG", "writes", {"errors", "writes", "all"})

# --- cluster --------------------------------------------------------------------------------
RS3GW_JOIN_TOKEN = envsecret("RS3GW_JOIN_TOKEN")
# The secret and settings that this node received when it joined by token.
_grant = load_grant(RS3GW_DATA_DIR)
set_region_defaults(_grant.settings if _grant else {})
RS3GW_CLUSTER_ENABLED = envbool("RS3GW_CLUSTER_ENABLED", default=bool(RS3GW_JOIN_TOKEN or _grant))
RS3GW_CLUSTER_NODE_ID = envstr("RS3GW_CLUSTER_NODE_ID", "", pattern=_NAME, allowed=_NAME_ALLOWED)
RS3GW_CLUSTER_PORT = envint("RS3GW_CLUSTER_PORT", 9001, minimum=1, maximum=65_535)
RS3GW_CLUSTER_ADVERTISE_ADDR = envstr(
    "RS3GW_CLUSTER_ADVERTISE_ADDR",
    f"127.0.0.1:{RS3GW_CLUSTER_PORT}",
    pattern=_HOST_PORT,
    allowed=_HOST_PORT_ALLOWED,
)
RS3GW_CLUSTER_BIND_ADDR = envstr(
    "RS3GW_CLUSTER_BIND_ADDR",
    f"{RS3GW_BIND_ADDR.rpartition(':')[0]}:{RS3GW_CLUSTER_PORT}",
    pattern=_HOST_PORT,
    allowed=_HOST_PORT_ALLOWED,
)
RS3GW_CLUSTER_SEED_NODES = envlist(
    "RS3GW_CLUSTER_SEED_NODES", pattern=_HOST_PORT, allowed="each seed node must be host:port"
) or list(_grant.seed_nodes if _grant else ())
RS3GW_CLUSTER_SECRET = envsecret("RS3GW_CLUSTER_SECRET", bytes_min=32)
RS3GW_CLUSTER_TLS = envchoice(
    "RS3GW_CLUSTER_TLS", "off", {"off", "auto", "auto-optional", "optional", "require"}
)
RS3GW_CLUSTER_TLS_DIR = envstr("RS3GW_CLUSTER_TLS_DIR", str(RS3GW_DATA_DIR / "tls"))
RS3GW_REGION_CA = envstr("RS3GW_REGION_CA")
RS3GW_CA_BUNDLE = envstr("RS3GW_CA_BUNDLE")
if RS3GW_CA_BUNDLE:
    trusted_authorities.check()
RS3GW_HEARTBEAT_INTERVAL_SECONDS = envduration(
    "RS3GW_HEARTBEAT_INTERVAL", 5, minimum=0.1, maximum=300
)
RS3GW_HEARTBEAT_TIMEOUT_SECONDS = envduration(
    "RS3GW_HEARTBEAT_TIMEOUT", 15, minimum=0.3, maximum=3600
)
RS3GW_FLAP_LIMIT = envint("RS3GW_FLAP_LIMIT", 5, minimum=0, maximum=1000)
RS3GW_GOSSIP_INTERVAL_SECONDS = envduration("RS3GW_GOSSIP_INTERVAL", 1, minimum=0.1, maximum=60)

# --- replication ----------------------------------------------------------------------------
RS3GW_REPLICATION_MODE = envchoice("RS3GW_REPLICATION_MODE", "async", {"async", "quorum", "sync"})
RS3GW_REPLICATION_FACTOR = envint("RS3GW_REPLICATION_FACTOR", 2, minimum=0, maximum=99)
RS3GW_GAP_CHECK_SECONDS = envduration("RS3GW_GAP_CHECK", 5, minimum=0.1, maximum=3600)
RS3GW_GAP_GRACE_SECONDS = envduration("RS3GW_GAP_GRACE", 20, minimum=0, maximum=86_400)
RS3GW_CATCH_UP_WAIT_SECONDS = envduration("RS3GW_CATCH_UP_WAIT", 30, minimum=0, maximum=86_400)
RS3GW_COMPARE_INTERVAL_SECONDS = envduration(
    "RS3GW_COMPARE_INTERVAL", 3600, minimum=0, maximum=30 * 86_400
)
RS3GW_LAG_TARGET_SECONDS = envduration("RS3GW_LAG_TARGET", 15, minimum=0.1, maximum=86_400)
RS3GW_CANARY_INTERVAL_SECONDS = envduration("RS3GW_CANARY_INTERVAL", 60, minimum=1, maximum=86_400)
RS3GW_COMPARE_MARGIN_SECONDS = envduration("RS3GW_COMPARE_MARGIN", 120, minimum=0, maximum=86_400)
RS3GW_COMPARE_REPAIRS_MAX = envint("RS3GW_COMPARE_REPAIRS_MAX", 10_000, minimum=0, maximum=10**9)
RS3GW_REJOIN_REMOVED = envbool("RS3GW_REJOIN_REMOVED", default=False)
RS3GW_STAY_UNCONFIRMED = envbool("RS3GW_STAY_UNCONFIRMED", default=False)
RS3GW_SWEEP_INTERVAL_SECONDS = envduration("RS3GW_SWEEP_INTERVAL", 1, minimum=0.1, maximum=300)
RS3GW_WRITE_TIMEOUT_SECONDS = envduration("RS3GW_WRITE_TIMEOUT", 10, minimum=0.1, maximum=300)
RS3GW_EVENT_RETENTION_SECONDS = envduration(
    "RS3GW_EVENT_RETENTION", 86_400, minimum=0, maximum=365 * 86_400
)
RS3GW_TRIM_INTERVAL_SECONDS = envduration("RS3GW_TRIM_INTERVAL", 60, minimum=0.2, maximum=3600)
RS3GW_TOMBSTONE_MIN_AGE_SECONDS = envduration(
    "RS3GW_TOMBSTONE_MIN_AGE_SECONDS", 86_400, minimum=0, maximum=365 * 86_400
)
RS3GW_OUTBOX_MAX_EVENTS = envint(
    "RS3GW_OUTBOX_MAX_EVENTS", 10_000_000, minimum=0, maximum=10_000_000_000
)
RS3GW_OUTBOX_MAX_BYTES = envsize("RS3GW_OUTBOX_MAX_BYTES", 0, minimum=0, maximum=2**60)
RS3GW_OUTBOX_MAX_AGE_SECONDS = envduration(
    "RS3GW_OUTBOX_MAX_AGE_SECONDS", 7 * 86_400, minimum=0, maximum=365 * 86_400
)
RS3GW_REGION_OUTBOX_MAX_EVENTS = envint(
    "RS3GW_REGION_OUTBOX_MAX_EVENTS", 0, minimum=0, maximum=10_000_000_000
)
RS3GW_REGION_OUTBOX_MAX_BYTES = envsize(
    "RS3GW_REGION_OUTBOX_MAX_BYTES", 0, minimum=0, maximum=2**60
)
RS3GW_REGION_OUTBOX_MAX_AGE_SECONDS = envduration(
    "RS3GW_REGION_OUTBOX_MAX_AGE_SECONDS", 0, minimum=0, maximum=10 * 365 * 86_400
)
RS3GW_DELETE_GUARD_COUNT = envint("RS3GW_DELETE_GUARD_COUNT", 100, minimum=0, maximum=10**9)
RS3GW_DELETE_GUARD_PERCENT = envint("RS3GW_DELETE_GUARD_PERCENT", 10, minimum=0, maximum=100)
RS3GW_DELETE_GUARD_WINDOW_SECONDS = envduration(
    "RS3GW_DELETE_GUARD_WINDOW", 3600, minimum=1, maximum=30 * 86_400
)
RS3GW_DELETE_GUARD_SENDING = envbool("RS3GW_DELETE_GUARD_SENDING", default=False)
RS3GW_DELETE_UNDO_PERIOD_SECONDS = envduration(
    "RS3GW_DELETE_UNDO_PERIOD", 14 * 86_400, minimum=0, maximum=365 * 86_400
)
RS3GW_BREAKER_FAILURES = envint("RS3GW_BREAKER_FAILURES", 5, minimum=1, maximum=100)
RS3GW_BREAKER_OPEN_SECONDS = envduration("RS3GW_BREAKER_OPEN", 5, minimum=0.1, maximum=300)
RS3GW_BREAKER_OPEN_MAX_SECONDS = envduration("RS3GW_BREAKER_OPEN_MAX", 300, minimum=1, maximum=3600)
RS3GW_RECOVERY_INTERVAL_SECONDS = envduration("RS3GW_RECOVERY_INTERVAL", 2, minimum=0, maximum=300)
RS3GW_APPLY_QUEUE_MAX = envint(
    "RS3GW_APPLY_QUEUE_MAX", max(1, RS3GW_PEER_THREADS * 3 // 4), minimum=1, maximum=512
)
RS3GW_BACKPRESSURE_POLICY = envchoice(
    "RS3GW_BACKPRESSURE_POLICY", "none", {"none", "delay", "reject"}
)
RS3GW_BACKPRESSURE_SOFT_AGE_SECONDS = envduration(
    "RS3GW_BACKPRESSURE_SOFT_AGE", 60, minimum=0.1, maximum=365 * 86_400
)
RS3GW_BACKPRESSURE_HARD_AGE_SECONDS = envduration(
    "RS3GW_BACKPRESSURE_HARD_AGE", 600, minimum=0.1, maximum=365 * 86_400
)
RS3GW_BACKPRESSURE_SOFT_EVENTS = envint(
    "RS3GW_BACKPRESSURE_SOFT_EVENTS", 10_000, minimum=1, maximum=10**12
)
RS3GW_BACKPRESSURE_HARD_EVENTS = envint(
    "RS3GW_BACKPRESSURE_HARD_EVENTS", 100_000, minimum=1, maximum=10**12
)
for _soft, _hard, _name in (
    (RS3GW_BACKPRESSURE_SOFT_AGE_SECONDS, RS3GW_BACKPRESSURE_HARD_AGE_SECONDS, "AGE"),
    (RS3GW_BACKPRESSURE_SOFT_EVENTS, RS3GW_BACKPRESSURE_HARD_EVENTS, "EVENTS"),
):
    if _soft > _hard:
        _why = f"it must not be more than RS3GW_BACKPRESSURE_HARD_{_name}, which is {_hard:g}"
        raise SettingError(f"RS3GW_BACKPRESSURE_SOFT_{_name}", f"{_soft:g}", _why)
RS3GW_CONFLICT_RETENTION_SECONDS = envduration(
    "RS3GW_CONFLICT_RETENTION", 30 * 86_400, minimum=0, maximum=10 * 365 * 86_400
)
RS3GW_CONFLICT_RESOLVERS = envlist(
    "RS3GW_CONFLICT_RESOLVERS",
    pattern=r"[A-Za-z_]\w*(\.[A-Za-z_]\w*)+",
    allowed="each resolver is the dotted path of a function, such as shop.conflicts.newest_price",
)
RS3GW_CLOCK_SKEW_MAX_SECONDS = envduration("RS3GW_CLOCK_SKEW_MAX", 30, minimum=1, maximum=86_400)

# --- regions that are S3 endpoints of any make ----------------------------------------------
RS3GW_LOCAL_TARGETS = envlist(
    "RS3GW_LOCAL_TARGETS",
    pattern=r"loopback|link-local",
    allowed="each must be loopback or link-local",
)
RS3GW_S3_REGION_CONNECTIONS = envint("RS3GW_S3_REGION_CONNECTIONS", 64, minimum=1, maximum=256)
RS3GW_S3_REGION_TIMEOUT_SECONDS = envduration("RS3GW_S3_REGION_TIMEOUT", 30, minimum=1, maximum=600)

# --- bodies: their store, placement, rebuilding, scrub --------------------------------------
RS3GW_BODY_STORE = envchoice("RS3GW_BODY_STORE", "file", {"file", "s3"})
_body_url = envstr(
    "RS3GW_BODY_STORE_ENDPOINT",
    pattern=r"https?://[^\s/@?#]+/?",
    allowed="it must be https://host:port or http://host:port, without a path",
)
urls.split("RS3GW_BODY_STORE_ENDPOINT", _body_url)
RS3GW_BODY_ENDPOINT = body_endpoint(
    envstr("RS3GW_BODY_STORE_URL"),
    url=_body_url,
    signing_region=envstr("RS3GW_BODY_STORE_REGION", "us-east-1"),
    access_key=envsecret("RS3GW_BODY_STORE_ACCESS_KEY", bytes_min=1),
    secret_key=envsecret("RS3GW_BODY_STORE_SECRET_KEY", bytes_min=1),
    is_needed=RS3GW_BODY_STORE == "s3",
)
_body_dirs = envlist("RS3GW_BODY_DIRS", pattern="/.*", allowed="absolute paths, such as /mnt/a")
RS3GW_BODY_DIRS = list(dict.fromkeys(str(Path(path)) for path in _body_dirs))
RS3GW_DISK_TIMEOUT_SECONDS = envduration("RS3GW_DISK_TIMEOUT", 20, minimum=0.1, maximum=600)
RS3GW_ZONE = envstr(
    "RS3GW_ZONE",
    pattern=r"[A-Za-z0-9._-]{1,63}",
    allowed="1 to 63 letters, digits, dots, hyphens and underscores",
)
# None follows the node's capacity.
RS3GW_NODE_WEIGHT = (
    None
    if envstr("RS3GW_NODE_WEIGHT").strip().lower() == "auto"
    else envfloat("RS3GW_NODE_WEIGHT", 1.0, minimum=0, maximum=999)
)
RS3GW_REBUILD_AFTER_SECONDS = envduration(
    "RS3GW_REBUILD_AFTER_SECONDS", 1800, minimum=1, maximum=30 * 86_400
)
RS3GW_HEAL_BYTES_PER_SECOND = envsize("RS3GW_HEAL_BYTES_PER_SECOND", 0, minimum=0, maximum=2**40)
RS3GW_HEAL_INTERVAL_SECONDS = envduration("RS3GW_HEAL_INTERVAL", 30, minimum=0.1, maximum=3600)
_audit_seconds = 3600 if RS3GW_BODY_STORE == "file" else 86_400  # S3 is asked for each body.
RS3GW_AUDIT_INTERVAL_SECONDS = envduration(
    "RS3GW_AUDIT_INTERVAL", _audit_seconds, minimum=0.5, maximum=365 * 86_400
)
RS3GW_SCRUB_INTERVAL_SECONDS = envduration(
    "RS3GW_SCRUB_INTERVAL_SECONDS", 7 * 86_400, minimum=1, maximum=365 * 86_400
)
RS3GW_CHECK_PERIODS = check_hours.parse("RS3GW_CHECK_TIMES", envlist("RS3GW_CHECK_TIMES"))
RS3GW_SCRUB_TRANQUILITY = envint("RS3GW_SCRUB_TRANQUILITY", 4, minimum=0, maximum=100)

if RS3GW_HEARTBEAT_TIMEOUT_SECONDS < 2 * RS3GW_HEARTBEAT_INTERVAL_SECONDS:
    raise SettingError(
        "RS3GW_HEARTBEAT_TIMEOUT",
        f"{RS3GW_HEARTBEAT_TIMEOUT_SECONDS:g}s",
        "it must be at least twice RS3GW_HEARTBEAT_INTERVAL "
        f"({RS3GW_HEARTBEAT_INTERVAL_SECONDS:g}s), or one lost heartbeat marks a node as failed",
    )

# --- mail -----------------------------------------------------------------------------------
RS3GW_MAIL = mail_server(
    envstr("RS3GW_SMTP_URL"),
    password=envsecret("RS3GW_SMTP_PASSWORD", bytes_min=1),
    sender=envstr("RS3GW_MAIL_FROM", "rs3gw@localhost"),
)

# --- first start ----------------------------------------------------------------------------
RS3GW_INIT_ADMIN_USER = envstr("RS3GW_INIT_ADMIN_USER")
RS3GW_INIT_ADMIN_PASSWORD = envsecret("RS3GW_INIT_ADMIN_PASSWORD", bytes_min=8)
RS3GW_INIT_ACCESS_KEY = envstr(
    "RS3GW_INIT_ACCESS_KEY", pattern=r"[A-Za-z0-9]{3,128}", allowed="3 to 128 letters and digits"
)
RS3GW_INIT_SECRET_KEY = envsecret("RS3GW_INIT_SECRET_KEY")
RS3GW_INIT_BUCKETS = envlist("RS3GW_INIT_BUCKETS")

# --- people ---------------------------------------------------------------------------------
RS3GW_AUDIT_RETENTION_SECONDS = envduration(
    "RS3GW_AUDIT_RETENTION", 400 * 86_400, minimum=0, maximum=3650 * 86_400
)
RS3GW_SECOND_FACTOR = envchoice("RS3GW_SECOND_FACTOR", "optional", {"optional", "admins", "all"})
RS3GW_OIDC_ISSUER = urls.issuer("RS3GW_OIDC_ISSUER", envstr("RS3GW_OIDC_ISSUER", **_URL))
RS3GW_OIDC_CLIENT_ID = envstr("RS3GW_OIDC_CLIENT_ID")
RS3GW_OIDC_CLIENT_SECRET = envsecret("RS3GW_OIDC_CLIENT_SECRET", bytes_min=1)
RS3GW_OIDC_NAME = envstr("RS3GW_OIDC_NAME", "single sign-on")
RS3GW_OIDC_CLAIM = envstr("RS3GW_OIDC_CLAIM", "groups")
RS3GW_OIDC_SCOPES = " ".join(envlist("RS3GW_OIDC_SCOPES")).split()
RS3GW_OIDC_ROLES = {
    item.rpartition("=")[0]: Role(item.rpartition("=")[2])
    for item in envlist(
        "RS3GW_OIDC_ROLES",
        pattern=r".+=(viewer|operator|admin)",
        allowed="each item must be group=viewer, group=operator or group=admin",
    )
}
if RS3GW_OIDC_ISSUER and not (RS3GW_OIDC_CLIENT_ID and RS3GW_OIDC_ROLES):
    raise SettingError(
        "RS3GW_OIDC_ISSUER",
        RS3GW_OIDC_ISSUER,
        "single sign-on needs RS3GW_OIDC_CLIENT_ID, and RS3GW_OIDC_ROLES to know who may do what",
    )
RS3GW_STS_ACCOUNT = envstr("RS3GW_STS_ACCOUNT")
RS3GW_STS_AUDIENCES = envlist("RS3GW_STS_AUDIENCES")
RS3GW_STS_POLICY_CLAIM = envstr("RS3GW_STS_POLICY_CLAIM", "policy")
RS3GW_STS_DURATION_MAX_SECONDS = envduration(
    "RS3GW_STS_DURATION_MAX", 12 * 3600, minimum=900, maximum=365 * 86_400
)
if RS3GW_STS_ACCOUNT and not RS3GW_OIDC_ISSUER:
    raise SettingError("RS3GW_STS_ACCOUNT", RS3GW_STS_ACCOUNT, "it needs RS3GW_OIDC_ISSUER")
SOCIALACCOUNT_PROVIDERS = oidc_provider_settings(
    issuer=RS3GW_OIDC_ISSUER,
    client_id=RS3GW_OIDC_CLIENT_ID,
    secret=RS3GW_OIDC_CLIENT_SECRET,
    name=RS3GW_OIDC_NAME,
)

# --- secrets --------------------------------------------------------------------------------
# Commands that need no secret run without one, on a key that dies with the process.
_command = "help" if is_offline(sys.argv[1:]) else sys.argv[1]
_SECRETLESS = {"check", "makemigrations", "migrate", "collectstatic", "spectacular"}
_SECRETLESS |= {"devcluster", "demo", "cluster_ca", "systemd", "help", "version"}
SECRET_KEY = envsecret("RS3GW_SECRET_KEY", bytes_min=32)
RS3GW_HAS_OWN_KEY = False
if not SECRET_KEY and not is_set("RS3GW_DATABASE_URL"):
    SECRET_KEY = generated_key.read(RS3GW_DATA_DIR)
    if not SECRET_KEY and _command in {"serve", "init_node", "join"}:
        SECRET_KEY = generated_key.make(RS3GW_DATA_DIR)
    RS3GW_HAS_OWN_KEY = bool(SECRET_KEY)
# A restore brings back the secrets that were in the data directory.
_is_restore = sys.argv[1:3] == ["backup", "restore"]
RS3GW_AWAITS_KEY = _is_restore and not SECRET_KEY and not is_set("RS3GW_DATABASE_URL")
RS3GW_SECRET_KEY_FALLBACKS = envsecret("RS3GW_SECRET_KEY_FALLBACKS", bytes_min=32)
SECRET_KEY_FALLBACKS = list(filter(None, RS3GW_SECRET_KEY_FALLBACKS.splitlines()))
SECRET_KEY_FALLBACKS += secrets_with_bom("RS3GW_SECRET_KEY", "RS3GW_CLUSTER_SECRET")
if not SECRET_KEY:
    is_exempt = RS3GW_AWAITS_KEY or {"pytest", "mypy"} & sys.modules.keys()
    if _command not in _SECRETLESS and not _command.startswith("-") and not is_exempt:
        raise SettingError(
            "RS3GW_SECRET_KEY",
            "",
            "it must be set to at least 32 random bytes (or RS3GW_SECRET_KEY_FILE to a file that "
            "contains them); generate a key with: openssl rand -hex 32. A node that generated "
            "its own key keeps it in its data directory: run this command in the folder where "
            "you start that node",
        )
    SECRET_KEY = _secrets.token_hex(32)
elif _grant is not None and not RS3GW_CLUSTER_SECRET:
    RS3GW_CLUSTER_SECRET = _grant.secret(SECRET_KEY, *SECRET_KEY_FALLBACKS)
    if _grant.region != RS3GW_REGION:
        raise SettingError(
            "RS3GW_REGION",
            RS3GW_REGION,
            f"this node has joined the region {_grant.region}; give that name, or another "
            "RS3GW_DATA_DIR to a new node",
        )
_is_needed = not (_SECRETLESS | {"join"}) & set(sys.argv[1:2]) and not RS3GW_JOIN_TOKEN
if RS3GW_CLUSTER_ENABLED and not RS3GW_CLUSTER_SECRET and _is_needed and not _is_restore:
    raise SettingError(
        "RS3GW_CLUSTER_SECRET",
        "",
        "it must be set to the same 32 or more random bytes on every node of the region when "
        "RS3GW_CLUSTER_ENABLED is true; or get it from the region: create a join token in a "
        "member's admin, and run `rs3gw join` here",
    )

# --- database -------------------------------------------------------------------------------
RS3GW_DATABASE_CONNECTIONS_MAX, _worker_connections = (
    envint("RS3GW_DATABASE_CONNECTIONS_MAX", default, minimum=2, maximum=500)
    for default in (min(24, max(8, 64 // RS3GW_WEB_PROCESSES)) if _command == "serve" else 24, 24)
)
# The worker does not sync its cursors and heartbeats: after a loss of power, receivers know what
# they have.
WORKER_DATABASE = database_settings(
    RS3GW_DATABASE_URL, connections_max=_worker_connections, is_relaxed=True
)
_database = database_settings(
    RS3GW_DATABASE_URL,
    connections_max=RS3GW_DATABASE_CONNECTIONS_MAX,
    is_read_only=_command == "check",
)
DATABASES = {"default": WORKER_DATABASE if _command == "worker" else _database}
DEFAULT_AUTO_FIELD = "django.db.models.BigAutoField"

# --- broker ---------------------------------------------------------------------------------
RS3GW_BROKER_URL = envstr("RS3GW_BROKER_URL", pattern=r"(redis|rediss|redis\+socket|memory)://.*")
if RS3GW_BROKER_URL.startswith(("redis://", "rediss://")):
    urls.check_redis("RS3GW_BROKER_URL", RS3GW_BROKER_URL)
if _command in {"serve", "worker"}:
    choose_socket_directory(RS3GW_DATA_DIR)
CELERY_BROKER_URL = RS3GW_BROKER_URL or broker_url(RS3GW_DATA_DIR)

# --- Django ---------------------------------------------------------------------------------
DEBUG = False
CACHES = {"default": {"BACKEND": "rs3gw.common.shared_cache.SharedCache"}}
ALLOWED_HOSTS = envlist("RS3GW_ALLOWED_HOSTS") or ["*"]
CSRF_TRUSTED_ORIGINS = [
    urls.origin("RS3GW_CSRF_TRUSTED_ORIGINS", url)
    for url in envlist("RS3GW_CSRF_TRUSTED_ORIGINS", **_URL)
]
if RS3GW_PUBLIC_URL:
    CSRF_TRUSTED_ORIGINS.append(RS3GW_PUBLIC_URL)
EMAIL_BACKEND = "rs3gw.alerts.mail_backend.EmailBackend"
ROOT_URLCONF = "rs3gw.urls"
WSGI_APPLICATION = "rs3gw.wsgi.application"
TIME_ZONE = "UTC"
LANGUAGE_CODE = "en"
FORMAT_MODULE_PATH = ["rs3gw.console.formats"]

STATIC_URL = "/static/"
# Files are served from the packages that bring them; nothing is collected.
STATIC_ROOT = None
WHITENOISE_USE_FINDERS = True
WHITENOISE_AUTOREFRESH = False
WHITENOISE_MAX_AGE = 3600

# The sign-on service redirects the browser back here, which a strict cookie would not survive.
SESSION_COOKIE_SAMESITE = "Lax" if RS3GW_OIDC_ISSUER else "Strict"
# One host serves several nodes on several ports, and cookies do not know ports.
SESSION_COOKIE_NAME = f"rs3gw_session_{RS3GW_BIND_ADDR.rpartition(':')[2]}"
CSRF_COOKIE_NAME = f"rs3gw_csrf_{RS3GW_BIND_ADDR.rpartition(':')[2]}"
SESSION_COOKIE_AGE = 12 * 3600
SESSION_COOKIE_SECURE = CSRF_COOKIE_SECURE = _is_https_public or bool(RS3GW_TLS_CERT)
SECURE_CONTENT_TYPE_NOSNIFF = True
SECURE_REFERRER_POLICY = "same-origin"
X_FRAME_OPTIONS = "DENY"
if SESSION_COOKIE_SECURE:
    SECURE_HSTS_SECONDS = 31_536_000
if _is_https_public and not RS3GW_TLS_CERT:
    SECURE_PROXY_SSL_HEADER = ("HTTP_X_FORWARDED_PROTO", "https")

LOGGING = logging_config(RS3GW_LOG_LEVEL, log_format=RS3GW_LOG_FORMAT, region=RS3GW_REGION)

RS3GW_LIFECYCLE_INTERVAL_SECONDS = max(1.0, min(3600.0, RS3GW_LIFECYCLE_DAY_SECONDS / 4))
RS3GW_HEARTBEAT_INTERVAL = timedelta(seconds=RS3GW_HEARTBEAT_INTERVAL_SECONDS)
RS3GW_HEARTBEAT_TIMEOUT = timedelta(seconds=RS3GW_HEARTBEAT_TIMEOUT_SECONDS)
RS3GW_GOSSIP_INTERVAL = timedelta(seconds=RS3GW_GOSSIP_INTERVAL_SECONDS)
