"""Settings of Django and its libraries that no variable changes; `rs3gw.settings` imports them."""

import hashlib
import sys
from typing import Any

from rs3gw.common.installation import HOME
from rs3gw.version import VERSION

INSTALLED_APPS = [
    "rs3gw.console.apps.ConsoleAdminConfig",
    "django.contrib.auth",
    "django.contrib.contenttypes",
    "django.contrib.sessions",
    "django.contrib.messages",
    "django.contrib.staticfiles",
    "rest_framework",
    "django_filters",
    "drf_spectacular",
    "drf_spectacular_sidecar",
    "django_htmx",
    "django_prometheus",
    "csp",
    "allauth",
    "allauth.account",
    "allauth.mfa",
    "rs3gw.people.sso_app.SingleSignOnConfig",
    "allauth.socialaccount.providers.openid_connect",
    "rs3gw.people",
    "rs3gw.audit",
    "rs3gw.storage",
    "cluster",
    "replication",
    "rs3gw.alerts",
    "rs3gw.notifications",
    "rs3gw.usage",
    "rs3gw.s3",
    "rs3gw.console",
    "rs3gw.config",
    "rs3gw.importing.minio",
    "rs3gw.teams",
    "rs3gw.kms",
    "rs3gw.backup",
    "rs3gw.server",
]

# The modules that declare background tasks; see `rs3gw.common.background_tasks.declarations`.
TASK_MODULES = [
    "cluster.tasks",
    "replication.clocks.tasks",
    "replication.regions.failover.tasks",
    "replication.regions.mirrors.tasks",
    "replication.regions.delete_undo.tasks",
    "replication.regions.tasks",
    "replication.repair.catch_up",
    "replication.tasks",
    "rs3gw.alerts.tasks",
    "rs3gw.audit.tasks",
    "rs3gw.backup.rehearsal.tasks",
    "rs3gw.backup.tasks",
    "rs3gw.importing.minio.tasks",
    "rs3gw.shared_people.tasks",
    "rs3gw.notifications.delivery",
    "rs3gw.notifications.tasks",
    "rs3gw.s3.tasks",
    "rs3gw.storage.tasks",
    "rs3gw.usage.tasks",
]

# The control plane's chain; S3 and peer requests run through handlers of their own without it.
MIDDLEWARE = [
    "rs3gw.s3.websites.admin_guard.refuse_websites",
    "rs3gw.common.web.middleware.client_address",
    "rs3gw.common.web.middleware.request_id",
    "django_prometheus.middleware.PrometheusBeforeMiddleware",
    "rs3gw.common.web.middleware.request_limits",
    "django.middleware.security.SecurityMiddleware",
    "csp.middleware.CSPMiddleware",
    "whitenoise.middleware.WhiteNoiseMiddleware",
    "rs3gw.console.repeated_forms.act_once",
    "rs3gw.people.browser_sessions.SessionMiddleware",
    "rs3gw.common.web.middleware.AnyHostMiddleware",
    "django.middleware.csrf.CsrfViewMiddleware",
    "rs3gw.people.browser_sessions.AuthenticationMiddleware",
    "django.contrib.messages.middleware.MessageMiddleware",
    "allauth.account.middleware.AccountMiddleware",
    "rs3gw.audit.middleware.AuditMiddleware",
    "rs3gw.shared_people.middleware.share_people",
    "rs3gw.people.middleware.end_lapsed_sessions",
    "rs3gw.people.middleware.second_factor",
    "rs3gw.people.current_login.middleware",
    "django.middleware.clickjacking.XFrameOptionsMiddleware",
    "django_prometheus.middleware.PrometheusAfterMiddleware",
]

# Limits requests to the admin and the API, except uploads of objects.
DATA_UPLOAD_MAX_MEMORY_SIZE = 4 * 2**20
SILENCED_SYSTEM_CHECKS = [
    # HSTS for subdomains would also bind hosts that are not this node's.
    "security.W005",
    "security.W021",
    # A port speaks HTTP or HTTPS; where a proxy has both, it is the proxy that redirects.
    "security.W008",
]

TEMPLATES = [
    {
        "BACKEND": "django.template.backends.django.DjangoTemplates",
        "DIRS": [HOME / "templates"],
        "APP_DIRS": True,
        "OPTIONS": {
            "builtins": ["rs3gw.console.templatetags.row_links"],
            "context_processors": [
                "django.template.context_processors.request",
                "django.contrib.auth.context_processors.auth",
                "django.contrib.messages.context_processors.messages",
                "rs3gw.people.login.admin_context",
                "rs3gw.console.site.rehearsal_context",
            ],
        },
    },
]

AUTHENTICATION_BACKENDS = [
    "django.contrib.auth.backends.ModelBackend",
    "rs3gw.people.members.RequestPermissions",
]
PASSWORD_HASHERS = ["rs3gw.people.password_hasher.PasswordHasher"]
AUTH_PASSWORD_VALIDATORS = [
    {"NAME": "django.contrib.auth.password_validation.MinimumLengthValidator"},
    {"NAME": "django.contrib.auth.password_validation.CommonPasswordValidator"},
    {"NAME": "rs3gw.people.passwords.ResetByDjango"},
]

SESSION_ENGINE = "rs3gw.people.browser_sessions"
MESSAGE_STORAGE = "rs3gw.people.browser_sessions.MessageStorage"
CSRF_FAILURE_VIEW = "rs3gw.console.refused_form.csrf_failure"
LOGIN_URL = "admin:login"
LOGIN_REDIRECT_URL = "admin:index"
ACCOUNT_ADAPTER = "rs3gw.people.sso_and_mfa_adapters.AccountAdapter"
ACCOUNT_EMAIL_VERIFICATION = "none"
ACCOUNT_LOGIN_METHODS = {"username"}
ACCOUNT_SIGNUP_FIELDS = ["username*", "password1*"]
MFA_ADAPTER = "rs3gw.people.sso_and_mfa_adapters.SecondFactorAdapter"
MFA_ALLOW_UNVERIFIED_EMAIL = True
MFA_FORMS = {
    "authenticate": "rs3gw.people.one_time_codes.AuthenticateForm",
    "reauthenticate": "rs3gw.people.one_time_codes.ReauthenticateForm",
}
MFA_SUPPORTED_TYPES = ["totp", "recovery_codes"]
MFA_TOTP_ISSUER = "rs3gw"
# One step of 30 seconds either way, for phones whose clock is off.
MFA_TOTP_TOLERANCE = 1
SOCIALACCOUNT_ADAPTER = "rs3gw.people.sso_and_mfa_adapters.SignOnAdapter"
SOCIALACCOUNT_OPENID_CONNECT_URL_PREFIX = ""


def cookie_suffix(*, cluster_secret: str, region: str, bind_address: str) -> str:
    """Return the suffix of the cookies' names, which is the same on all nodes of one region only.

    One host may serve several regions on different ports, and browsers share cookies between the
    ports of a host. A node without a cluster uses its port as the suffix.
    """
    if not cluster_secret:
        return bind_address.rpartition(":")[2]
    return hashlib.sha256(f"cookies/{region}/{cluster_secret}".encode()).hexdigest()[:8]


def oidc_provider_settings(
    *, issuer: str, client_id: str, secret: str, name: str
) -> dict[str, Any]:
    """Return allauth's settings of an OpenID Connect provider; none without an issuer."""
    if not issuer:
        return {}
    app = {
        "provider_id": "sso",
        "name": name,
        "client_id": client_id,
        "secret": secret,
        "settings": {"server_url": issuer, "oauth_pkce_enabled": True},
    }
    return {"openid_connect": {"APPS": [app]}}


def logging_config(level: str, *, log_format: str, region: str) -> dict[str, Any]:
    """Return Django's LOGGING for a minimum level, formatted as `text` or `json`."""
    command = (sys.argv[1:2] or [""])[0]
    return {
        "version": 1,
        "disable_existing_loggers": False,
        "formatters": {
            "text": {"()": "rs3gw.common.logs.log_format.LineFormatter"},
            "json": {
                "()": "rs3gw.common.logs.log_format.JsonFormatter",
                "region": region,
                "process": {"serve": "web"}.get(command, command),
            },
        },
        "filters": {
            # Health checks would log every 503 of a node that is not ready.
            "not_unready": {
                "()": "django.utils.log.CallbackFilter",
                "callback": lambda record: getattr(record, "status_code", 0) != 503,
            },
        },
        "handlers": {"console": {"class": "logging.StreamHandler", "formatter": log_format}},
        "root": {"handlers": ["console"], "level": level},
        "loggers": {
            "django.request": {"level": "ERROR", "filters": ["not_unready"]},
            "celery": {"level": "WARNING"},
            # It logs each failed attempt while a collector is down.
            "opentelemetry": {"level": "ERROR"},
        },
    }


CONTENT_SECURITY_POLICY = {
    "DIRECTIVES": {
        "default-src": ["'self'"],
        "script-src": ["'self'"],
        "style-src": ["'self'"],
        "img-src": ["'self'", "data:"],
        "connect-src": ["'self'"],
        "object-src": ["'none'"],
        "base-uri": ["'none'"],
        "form-action": ["'self'"],
        "frame-ancestors": ["'none'"],
    },
}

REST_FRAMEWORK = {
    "DEFAULT_AUTHENTICATION_CLASSES": [
        "rs3gw.people.api_authentication.TokenAuthentication",
        "rest_framework.authentication.SessionAuthentication",
        "rs3gw.people.api_authentication.PasswordAuthentication",
    ],
    "DEFAULT_PERMISSION_CLASSES": ["rs3gw.people.api_authentication.RolePermission"],
    "DEFAULT_SCHEMA_CLASS": "drf_spectacular.openapi.AutoSchema",
    "DEFAULT_PAGINATION_CLASS": "rs3gw.common.rest.pagination.BoundedPagination",
    "EXCEPTION_HANDLER": "rs3gw.common.rest.api_errors.handle",
    "DEFAULT_FILTER_BACKENDS": ["rs3gw.common.rest.list_filters.FilterBackend"],
    "PAGE_SIZE": 100,
    "DEFAULT_PARSER_CLASSES": [
        "rs3gw.common.rest.parsers.BoundedJsonParser",
        "rs3gw.common.rest.parsers.KnownFormParser",
        "rs3gw.common.rest.parsers.KnownMultiPartParser",
    ],
    # Use the connection's address: any client can forge X-Forwarded-For.
    "NUM_PROXIES": 0,
}
SPECTACULAR_SETTINGS = {
    "TITLE": "rs3gw",
    "DESCRIPTION": (
        "Control plane of one rs3gw node: cluster, buckets, regions, rules, keys. Requests may "
        'give numbers and booleans as text, such as "100 GiB", "7d", "20,000" or "yes"; answers '
        "have numbers and booleans."
    ),
    "POSTPROCESSING_HOOKS": [
        "drf_spectacular.hooks.postprocess_schema_enums",
        "rs3gw.common.rest.schema_units.allow_text",
    ],
    "VERSION": VERSION,
    "SERVE_INCLUDE_SCHEMA": False,
    "ENUM_NAME_OVERRIDES": {
        "BucketState": "rs3gw.storage.models.BucketState",
        "CopyKind": "replication.models.CopyKind",
        "DeliveryState": "replication.models.DeliveryState",
        "HealingJobKind": "replication.models.JobKind",
        "HealingStartKind": ["audit", "scrub"],
        "PersonRole": ["member", "viewer", "operator", "admin"],
        "RoleEnum": ["viewer", "operator", "admin"],
        "TeamRole": ["reader", "writer", "owner"],
        "HoldState": "replication.models.HoldState",
        "JobState": "replication.models.JobState",
        "LaneState": "replication.models.LaneState",
        "OnExit": [("keep", "stay as they are there"), ("remove", "are removed there")],
        "RegionKind": "replication.models.RegionKind",
        "ReplicationMode": ["sync", "async", "quorum"],
        "Liveness": ["alive", "suspect", "failed"],
        "NodeState": ["starting", "joining", "active", "leaving", "failed"],
    },
    "SWAGGER_UI_DIST": "SIDECAR",
    "SWAGGER_UI_FAVICON_HREF": "SIDECAR",
}
