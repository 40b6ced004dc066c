"""Lists every setting, variable, file and field of MinIO that the import knows.

An import from MinIO must give nobody more rights than MinIO did. So the import looks up each name
that it meets in a table here, and gets a `Treatment`:

    look_up(SETTINGS, "scanner_speed")    # HARMLESS: the import can leave the setting out.
    look_up(SETTINGS, "firewall_rules")   # UNKNOWN: no pattern matches.

An unknown name might restrict access, so the access keys that it may concern are imported as
disabled. `look_up_variable` judges an environment variable, and `unknown_fields` a JSON record.

The names come from two sources: the archives that MinIO exports for its buckets and for IAM (users,
groups, policies and access keys), or the folder `.minio.sys` on its drives. An import that reads
the drives of a stopped MinIO directly is called a "takeover".

The tables cover MinIO's releases of 2023-08-23 and 2025-01-20, and Silo, which is a fork of MinIO.
"""

import re
from collections.abc import Mapping
from enum import Enum, auto


class Treatment(Enum):
    """What the import does with a setting, a variable, a file or a field."""

    # The setting is imported, and has the same effect in rs3gw.
    CARRIED_OVER = auto()
    # The setting is left out, which gives nobody more rights and changes no object.
    HARMLESS = auto()
    # The setting can change who has access or which data MinIO serves, in a way that rs3gw does
    # not support. The module `access_rules` has a check for each such setting.
    DECIDES_ACCESS = auto()
    # No table lists the name.
    UNKNOWN = auto()


# For each treatment, the regular expressions that match its names, separated by white space. Line
# breaks and blank lines only serve the reader. The order of the treatments matters, because the
# first match wins: `cache_drives` decides access, although `cache_.+` is harmless.
Table = Mapping[Treatment, str]

# The settings of `config.json`, as `section_key`. MinIO also reads each from the variable
# `MINIO_SECTION_KEY`. A pattern that ends in `.+` covers a whole section. For features such
# as LDAP or etcd, only the keys that switch the feature on decide access; the others are harmless.
SETTINGS: Table = {
    Treatment.DECIDES_ACCESS: """
        api_root_access  policy_(plugin|opa)_url  iam_opa_url
        identity_ldap_(enable|server_addr)  etcd_endpoints  cache_(drives|commit)
    """,
    Treatment.CARRIED_OVER: """
        api_cors_allow_origin  notify_.+  storage_class_standard
    """,
    Treatment.HARMLESS: """
        api_requests_(max|deadline)  api_(cluster|remote_transport)_deadline  api_list_quorum
        api_replication_.+  api_transition_workers  api_stale_uploads_.+  api_multipart_listing.*
        api_delete_cleanup_interval  api_(disable_)?odirect  api_gzip_objects  api_sync_events
        api_object_max_versions  api_secure_ciphers  api_select_parquet  api_ready_deadline
        api_extend_list_cache_life  api_trusted_proxies  api_legacy_bucket_resource_match

        identity_(ldap|openid|plugin|tls)_.+  iam_opa_authtoken  etcd_.+
        policy_(plugin|opa)_(auth_token|enable_http2)  credentials_(access|secret)_key

        audit_.+  logger_.+  lambda_.+  callhome_.+  subnet_.+  browser_.+
        batch_.+  cache_.+  crawler_.+  drive_.+  heal_.+  ilm_.+  scanner_.+
        compression_.+  storage_class_.+  site_(name|region)  region_name  .+_comment
    """,
}

# MinIO's environment variables that have no counterpart in `config.json`, without the prefix
# `MINIO_`.
VARIABLES: Table = {
    Treatment.CARRIED_OVER: """
        (ROOT_USER|ROOT_PASSWORD|ACCESS_KEY|SECRET_KEY|KMS_SECRET_KEY|CONFIG_ENV)(_FILE)?
        KMS_AUTO_ENCRYPTION
    """,
    Treatment.HARMLESS: """
        ADDRESS  ARGS  OPTS  CONFIG  VOLUMES  ENDPOINTS  DOMAIN  REGION  PUBLIC_IPS  INTERFACE
        BROWSER  CONSOLE_.+  PROMETHEUS_.+  LOG_.+  UPDATE(_.+)?  CI_CD  SERVER_(URL|DEBUG)
        CERT_PASSWD  CROSSDOMAIN_XML  DNS_.+  NTP_SERVER  STS_DURATION  SYNC_BOOT  FS_OSYNC
        KMS_(KES_.+|SERVER|ENCLAVE|API_KEY|SSE_KEY)  COMPRESS(_.+)?  ERASURE_SET_DRIVE_COUNT
        ROOT(DISK|DRIVE)_THRESHOLD_SIZE  MEMLIMIT  .+_TIMEOUT  .+_BUF_SIZE  .+_WORKERS
        MAX_IDLE_CONNS_PER_HOST  DELETE_CLEANUP_INTERVAL  DISK_USAGE_CRAWL_ENABLE  CACHE
        (ACCESS_KEY|SECRET_KEY|ROOT_USER|ROOT_PASSWORD)_OLD  HTTP_TRACE  OPERATOR_.+  JSON  QUIET

        DEFAULT_BUCKETS  SCHEME  SKIP_CLIENT  FORCE_NEW_KEYS  DISTRIBUTED_.+  DAEMON_(USER|GROUP)
        (DEFAULT_)?BUCKET_POLICY  USERNAME  GROUPNAME  UID  GID  ENABLED?
    """,
}

# The next four patterns help `look_up_variable` with variables that are not in the tables. They see
# the name without `MINIO_`. A pattern called `..._WORD` matches one word between underscores.
#
# Kubernetes sets variables such as `MINIO_SERVICE_HOST` and `MINIO_PORT_9000_TCP` for each service
# whose name begins with `minio`. They are no settings of MinIO.
_KUBERNETES_VARIABLE = re.compile(
    r"(.+_)?(SERVICE_(HOST|PORT(_.+)?)|PORT(_\d+_(TCP|UDP|SCTP)(_.+)?)?)"
)

# In a Docker Compose file, MinIO often gets variables that are meant for applications and set-up
# scripts, such as `MINIO_ENDPOINT_URL`. A variable whose name consists only of these words is taken
# for one of those, and is harmless.
_CLIENT_WORD = re.compile(
    r"BUCKETS?|HOST(NAME)?|PORTS?|UR[LI]|END|POINT|ENDPOINT|ADDR(ESS)?|SERVER|DOMAIN|REGION|LOCATION"
    r"|SSL|TLS|SECURE|INSECURE|HTTPS?|PROTOCOL|SCHEME|ALIAS|NAME|PREFIX|FOLDER|CLIENT|EXPIR[A-Z]+"
    r"|USER(NAME)?|PASS(WORD)?|PWD|(ACCESS|SECRET)?KEY|SECRET|ID|ROOT|ADMIN|APP|MC"
    r"|VER(SION)?|RELEASE|IMAGE|TAG|DIR|PATH|HOME|DATA|VOLUME|FILE|SIZE|CPUS?|MEM(ORY)?|LIMIT"
    r"|USE|API|S3|BASE|PUBLIC|PRIVATE|INTERNAL|EXTERNAL|DEFAULT|STORAGE|MEDIA|STATIC|UPLOADS?"
    r"|CONTAINER|CONSOLE|STYLE|FORCE|PRESIGNED|SIGNED|NUMBER|[0-9]+"
)

# An application may call its buckets anything, as in `MINIO_AVATARS_BUCKET`.
_BUCKET_NAME_VARIABLE = re.compile(r"[A-Z0-9_]+_BUCKET(_NAME)?|BUCKET_NAME_[A-Z0-9_]+")

# These words suggest access control. A variable that no table lists stays unknown if its name has
# any of these words, even if the name looks like a bucket's, as in `MINIO_DENY_BUCKET`.
_ACCESS_CONTROL_WORD = re.compile(
    r"IDENTITY|IAM|STS|POLICY|POLICIES|PLUGIN|AUTH[A-Z]*|ACL|ALLOW[A-Z]*|DENY[A-Z]*|DENIED"
    r"|BLOCK[A-Z]*|RESTRICT[A-Z]*|REQUIRE[A-Z]*|DISABLE[A-Z]*|(READ)?ONLY|(WHITE|BLACK)LIST|WORM"
)

# An unknown name with one of these parts may change the names or the bytes of objects.
_HINT_OF_CHANGED_OBJECTS = re.compile(
    r"compress|crypt|cipher|dedup|encod|transform|rewrite|normali[sz]|case_?(in)?sensitiv"
    r"|case_?fold|gateway",
    re.IGNORECASE,
)

# The fields of a bucket's `.metadata.bin` that are carried over. Each field maps to the name of the
# file that has the same setting in a bucket export.
BUCKET_FILES = {
    "PolicyConfigJSON": "policy.json",
    "NotificationConfigXML": "notification.xml",
    "LifecycleConfigXML": "lifecycle.xml",
    "ObjectLockConfigXML": "object-lock.xml",
    "VersioningConfigXML": "versioning.xml",
    "EncryptionConfigXML": "bucket-encryption.xml",
    "TaggingConfigXML": "tagging.xml",
    "QuotaConfigJSON": "quota.json",
    "ReplicationConfigXML": "replication.xml",
    "CorsConfigXML": "cors.xml",
}
# A bucket's settings, both as the fields of `.metadata.bin` and as the files of a bucket export.
BUCKET_FIELDS: Table = {
    Treatment.CARRIED_OVER: " ".join([*BUCKET_FILES, *BUCKET_FILES.values(), "LockEnabled"]),
    Treatment.HARMLESS: """
        Name  Created  .+UpdatedAt  BucketTargetsConfig(Meta)?JSON  bucket-targets.json
    """,
}

# The files below `.minio.sys/config`.
CONFIG_FILES: Table = {
    Treatment.CARRIED_OVER: r"""
        config\.json  iam/format\.json
        iam/(users|service-accounts)/.+/identity\.json  iam/groups/.+/members\.json
        iam/policies/.+/policy\.json  iam/policydb/(users|groups|sts-users)/.+\.json
    """,
    Treatment.HARMLESS: r"""
        config\.json\.backup  history/.+\.kv  tier-config\.bin  site-replication/state\.json
        iam/sts/.+/identity\.json
    """,
}

# The files of an IAM export, without `.json`.
EXPORT_FILES: Table = {
    Treatment.CARRIED_OVER: "policies  users  groups  svcaccts  (user|group)_mappings",
    Treatment.HARMLESS: "sts(user|group)_mappings",
}

# The remaining tables list the fields of MinIO's IAM records, on its drives and in an export.
# Silo adds fields by which the import tells what was revoked: `deleted`, `revokedBefore`,
# `memberGrants` and `siloParentRevocation`.
USER_FIELDS: Table = {
    Treatment.CARRIED_OVER: "accessKey  secretKey  status  expiration  deleted  revokedBefore",
    Treatment.HARMLESS: "version  updatedAt  name  description  comment",
}
# A service account is a further access key that belongs to a user, its "parent".
SERVICE_ACCOUNT_FIELDS: Table = {
    Treatment.CARRIED_OVER: """
        accessKey  secretKey  status  expiration  deleted  parent  parentUser  groups
        sessionToken  claims  sessionPolicy  name  description
    """,
    Treatment.HARMLESS: "version  updatedAt  comment  revokedBefore",
}
# The claims in the session token (a JWT) of a service account.
CLAIMS: Table = {
    Treatment.CARRIED_OVER: """
        parent  exp  sa-policy  sessionPolicy(-extracted)?  siloParentRevocation
    """,
    Treatment.HARMLESS: "accessKey  iat",
}
GROUP_FIELDS: Table = {
    Treatment.CARRIED_OVER: "status  members  deleted  memberGrants  revokedBefore",
    Treatment.HARMLESS: "version  updatedAt",
}
# A mapping attaches policies to a user or a group.
MAPPING_FIELDS: Table = {
    Treatment.CARRIED_OVER: "policy  deleted  updatedAt",
    Treatment.HARMLESS: "version",
}
# The record in which MinIO wraps a policy.
POLICY_FILE_FIELDS: Table = {
    Treatment.CARRIED_OVER: "Policy  [Dd]eleted",
    Treatment.HARMLESS: "Version  CreateDate  UpdateDate",
}
# The keys of a policy document, and those of each of its statements.
POLICY_ELEMENTS: Table = {Treatment.CARRIED_OVER: "Statement", Treatment.HARMLESS: "Version  I[Dd]"}
STATEMENT_ELEMENTS: Table = {
    Treatment.CARRIED_OVER: "Sid  Effect  Principal  Condition  (Not)?(Action|Resource)"
}

# The fields, claims, files and variables that only Silo has. The import recognises Silo by them.
NAMES_OF_SILO = frozenset(
    {
        *("deleted", "revokedBefore", "memberGrants", "siloParentRevocation", "cors.xml"),
        *("MINIO_API_LEGACY_BUCKET_RESOURCE_MATCH", "MINIO_API_TRUSTED_PROXIES"),
    }
)
# Go's zero time, which MinIO writes for a timestamp that was never set.
ZERO_TIME = "0001-01-01T00:00:00Z"


def look_up(table: Table, name: str) -> Treatment:
    """Return how the import treats a name, or `UNKNOWN` if no pattern in the table matches.

    If the patterns of several treatments match, the first treatment in the table wins.
    """
    for treatment, patterns in table.items():
        if re.fullmatch("|".join(patterns.split()), name, re.DOTALL):
            return treatment
    return Treatment.UNKNOWN


def look_up_variable(variable: str) -> Treatment:
    """Return the treatment of an environment variable whose name begins with `MINIO_`.

    The first rule that fits decides:

    1. A variable that Kubernetes sets is harmless.
    2. A variable in `VARIABLES` or `SETTINGS` has the treatment that is listed there.
    3. A name that suggests access control or a change to objects is unknown.
    4. A name that seems meant for a client application is harmless.
    5. Any other name is unknown.
    """
    name = variable.removeprefix("MINIO_")
    if _KUBERNETES_VARIABLE.fullmatch(name):
        return Treatment.HARMLESS
    for treatment in (look_up(VARIABLES, name), look_up(SETTINGS, name.lower())):
        if treatment is not Treatment.UNKNOWN:
            return treatment
    # "ACCESS" is no client word, because it may mean access control. But "ACCESS_KEY" only names a
    # credential, so it is shortened to the client word "KEY".
    words = name.replace("ACCESS_KEY", "KEY").split("_")
    suggests_access_control = any(map(_ACCESS_CONTROL_WORD.fullmatch, words))
    if suggests_access_control or may_change_objects(name):
        return Treatment.UNKNOWN
    is_meant_for_clients = all(map(_CLIENT_WORD.fullmatch, words))
    if is_meant_for_clients or _BUCKET_NAME_VARIABLE.fullmatch(name):
        return Treatment.HARMLESS
    return Treatment.UNKNOWN


def is_read_by_takeover(variable: str) -> bool:
    """Return whether an environment variable of MinIO matters to a takeover of MinIO's drives.

    Unknown variables matter too, because they make the takeover disable access keys.
    """
    # The variables in `NAMES_OF_SILO` are harmless, but they show that the drives are Silo's.
    return variable in NAMES_OF_SILO or look_up_variable(variable) is not Treatment.HARMLESS


def unknown_fields(table: Table, record: Mapping[str, object]) -> list[str]:
    """Return the names of the fields of a JSON record that are unknown and have a value."""
    empty_values: tuple[object, ...] = (None, "", [], {}, ZERO_TIME)
    return sorted(
        name
        for name, value in record.items()
        if value not in empty_values and look_up(table, name) is Treatment.UNKNOWN
    )


def may_change_objects(unknown_name: str) -> bool:
    """Return whether an unknown setting's name suggests a change to objects' names or bytes.

    Examples are names that mention compression or encryption. A takeover refuses drives with a
    setting of this kind, because disabling access keys would not prevent wrong objects.
    """
    return _HINT_OF_CHANGED_OBJECTS.search(unknown_name) is not None
