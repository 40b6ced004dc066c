"""What becomes of the notification targets in MinIO's configuration."""

import pytest

from rs3gw.importing.minio.core.notification_rules import target_names
from rs3gw.importing.minio.core.server_config import ServerConfig

CONFIG = ServerConfig.parse("""\
# notify_webhook enable=off endpoint= auth_token=
# MINIO_NOTIFY_WEBHOOK_AUTH_TOKEN_ENV=from the environment
notify_webhook:ENV endpoint=https://a.test/in?a=b auth_token=stored
notify_webhook:two auth_token="Token two" endpoint=https://a.test
notify_webhook:login endpoint=https://ann:pass@a.test/in auth_token=
notify_nats address=a.test:4222 subject=events username=ann password=pass tls=on jetstream=on
notify_amqp:1 url=amqp://ann:p%40ss@a.test/host exchange=events routing_key=s3
notify_redis:1 format=access address=a.test:6379 key=events password=pass
""")


@pytest.mark.parametrize(
    ("kind", "target_id", "expected"),
    [
        ("webhook", "ENV", {"endpoint": "https://a.test/in?a=b", "token": "from the environment"}),
        ("webhook", "two", {"token": "Token two", "message_format": "minio"}),
        ("webhook", "login", {"endpoint": "https://a.test/in", "token": "Basic YW5uOnBhc3M="}),
        ("nats", "_", {"endpoint": "tls://ann@a.test:4222", "topic": "events", "secret": "pass"}),
        ("amqp", "1", {"endpoint": "amqp://ann@a.test/host", "topic": "s3", "secret": "p@ss"}),
        ("redis", "1", {"endpoint": "redis://a.test:6379", "message_format": "minio_access"}),
    ],
)
def test_imported_minio_target_keeps_address_and_credentials(kind, target_id, expected):
    assert CONFIG.target(kind, target_id, []).items() >= expected.items()


def test_targets_of_different_kinds_with_one_id_get_different_names():
    queues = (f"<Queue>arn:minio:sqs::{end}</Queue>" for end in ("1:amqp", "1:redis", "_:nats"))
    names = target_names([f"<Rules>{queue}</Rules>".encode() for queue in queues] + [b"broken"])
    assert sorted(names.values()) == ["1-amqp", "1-redis", "nats"]
