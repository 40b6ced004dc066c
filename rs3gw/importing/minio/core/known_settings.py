"""Lists every setting, variable, file and field of MinIO that the import knows.

An import from MinIO must give nobody more rights than MinIO did. So the import looks up each name
that it meets in the tables here. The name is carried over, is harmless, or decides about access in
a way that rs3gw does not support. A name that no table lists is unknown. The import assumes that an
unknown name restricts access, and imports the access keys that it may concern as disabled.

The names come from two sources: the archives that MinIO exports for its buckets and for IAM (users,
groups, policies and access keys), or the folder `.minio.sys` on its drives. An import that reads
the drives of a stopped MinIO directly is called a "takeover".

The tables cover MinIO's releases of 2023-08-23 and 2025-01-20, and the additions of its fork Silo.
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
    # The setting can lock clients out. The module `access_rules` decides which clients.
    DECIDES_ACCESS = auto()
    UNKNOWN = auto()


# For each treatment, the regular expressions that match its names, separated by white space. Line
# breaks and blank lines only serve the reader. The order of the treatments matters, because the
# first match wins: `cache_drives` decides access, although `cache_.+` is harmless.
Table = Mapping[Treatment, str]

# The settings of `config.json`, as `section_key`. MinIO also reads each from the variable
# `MINIO_SECTION_KEY`. A pattern that ends in `.+` covers a whole section.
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

# Kubernetes sets variables such as `MINIO_SERVICE_HOST` and `MINIO_PORT_9000_TCP` for each service
# whose name begins with `minio`. They are no settings of MinIO.
_OF_KUBERNETES = re.compile(r"(.+_)?(SERVICE_(HOST|PORT(_.+)?)|PORT(_\d+_(TCP|UDP|SCTP)(_.+)?)?)")
# In a Docker Compose file, MinIO often gets variables that are meant for applications and set-up
# scripts, such as `MINIO_ENDPOINT_URL`. A variable whose name consists only of these words is taken
# for one of those, and is harmless.
_WORDS_OF_CLIENTS = re.compile(
    r"BUCKETS?|HOST(NAME)?|PORTS?|UR[LI]|END|POINT|ENDPOINT|ADDR(ESS)?|SERVER|DOMAIN|REGION|LOCATION"
    r"|SSL|TLS|SECURE|INSECURE|HTTPS?|PROTOCOL|SCHEME|ALIAS|NAME|PREFIX|FOLDER|CLIENT|EXPIR[A-Z]+"
    r"|USER(NAME)?|PASS(WORD)?|PWD|(ACCESS|SECRET)?KEY|SECRET|ID|ROOT|ADMIN|APP|MC"
    r"|VER(SION)?|RELEASE|IMAGE|TAG|DIR|PATH|HOME|DATA|VOLUME|FILE|SIZE|CPUS?|MEM(ORY)?|LIMIT"
    r"|USE|API|S3|BASE|PUBLIC|PRIVATE|INTERNAL|EXTERNAL|DEFAULT|STORAGE|MEDIA|STATIC|UPLOADS?"
    r"|CONTAINER|CONSOLE|STYLE|FORCE|PRESIGNED|SIGNED|NUMBER|[0-9]+"
)
# An application may call its buckets anything, as in `MINIO_AVATARS_BUCKET`.
_NAMES_A_BUCKET = re.compile(r"[A-Z0-9_]+_BUCKET(_NAME)?|BUCKET_NAME_[A-Z0-9_]+")
# These words suggest access control. A variable that no table lists stays unknown if its name has
# any of these words, even if the name looks like a bucket's, as in `MINIO_DENY_BUCKET`.
_WORDS_OF_ACCESS = re.compile(
    r"IDENTITY|IAM|STS|POLICY|POLICIES|PLUGIN|AUTH[A-Z]*|ACL|ALLOW[A-Z]*|DENY[A-Z]*|DENIED"
    r"|BLOCK[A-Z]*|RESTRICT[A-Z]*|REQUIRE[A-Z]*|DISABLE[A-Z]*|(READ)?ONLY|(WHITE|BLACK)LIST|WORM"
)
# An unknown name with one of these parts may change the names or the bytes of objects.
_CHANGES_OBJECTS = re.compile(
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

# The fields of MinIO's IAM records, on its drives and in an export.
USER_FIELDS: Table = {
    Treatment.CARRIED_OVER: "accessKey  secretKey  status  expiration  deleted  revokedBefore",
    Treatment.HARMLESS: "version  updatedAt  name  description  comment",
}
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
    """Return the treatment of an environment variable whose name begins with `MINIO_`."""
    name = variable.removeprefix("MINIO_")
    if _OF_KUBERNETES.fullmatch(name):
        return Treatment.HARMLESS
    for treatment in (look_up(VARIABLES, name), look_up(SETTINGS, name.lower())):
        if treatment is not Treatment.UNKNOWN:
            return treatment
    # No table lists the variable, so judge it by the words in its name. "ACCESS_KEY" counts as the
    # harmless word "KEY", while "ACCESS" alone is not in `_WORDS_OF_CLIENTS`.
    words = name.replace("ACCESS_KEY", "KEY").split("_")
    suggests_access_control = any(map(_WORDS_OF_ACCESS.fullmatch, words))
    if suggests_access_control or may_change_objects(name):
        return Treatment.UNKNOWN
    is_meant_for_clients = all(map(_WORDS_OF_CLIENTS.fullmatch, words))
    if is_meant_for_clients or _NAMES_A_BUCKET.fullmatch(name):
        return Treatment.HARMLESS
    return Treatment.UNKNOWN


def is_read_by_takeover(variable: str) -> bool:
    """Return whether a variable of MinIO can change what a takeover of its drives does."""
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
    setting of this kind, because turning access keys off would not prevent wrong objects.
    """
    return _CHANGES_OBJECTS.search(unknown_name) is not None
