"""Events reach real NATS, RabbitMQ and Redis servers, with passwords and TLS."""

import asyncio
import json

import amqp
import nats
import pytest
import redis

from rs3gw.notifications import status, targets
from rs3gw.notifications.delivery import deliver_to_target
from rs3gw.server.devcluster import dev_authority
from tests.helpers.servers import NatsServer, RabbitServer, RedisServer, free_port
from tests.helpers.webhooks import rule, subscribe


@pytest.fixture
def tls(tmp_path):
    return dev_authority.make(tmp_path)


@pytest.fixture
def attempt(s3):
    """Queue three events; the function changes their target, sends, and returns the error."""
    targets.save("bus", {"endpoint": "redis://127.0.0.1:9", "topic": "events"}, author="")
    subscribe(s3, rule("bus"), SkipDestinationValidation=True)
    for size in range(3):
        s3.put_object(Bucket="photos", Key="k", Body=b"x" * size)

    def send(**fields):
        targets.save("bus", fields, author="")
        deliver_to_target("bus")
        (found,) = status.all_target_statuses()
        assert found.waiting == (3 if found.error else 0)
        return found.error

    return send


def sizes(bodies):
    return [json.loads(body)["Records"][0]["s3"]["object"]["size"] for body in bodies]


def test_events_are_delivered_to_redis_stream(attempt, tls, request, monkeypatch):
    server, port = RedisServer(), free_port()
    files = ["--tls-cert-file", tls.cert, "--tls-key-file", tls.key, "--tls-auth-clients", "no"]
    server.start("--requirepass", "right", "--tls-port", str(port), *files)
    request.addfinalizer(server.stop)
    assert "refused" in attempt()
    assert "password" in attempt(endpoint=server.url, secret="wrong")
    assert "certificate" in attempt(endpoint=f"rediss://127.0.0.1:{port}/2", secret="right")
    monkeypatch.setenv("SSL_CERT_FILE", str(tls.ca))
    assert attempt() == ""
    with redis.Redis("127.0.0.1", server.port, 2, "right") as client:
        assert sizes(fields[b"event"] for _, fields in client.xrange("events")) == [0, 1, 2]


def test_minio_formats_write_redis_hash_and_list(s3, attempt, request):
    server = RedisServer()
    server.start()
    request.addfinalizer(server.stop)
    assert attempt(endpoint=server.url, message_format="minio") == ""
    with redis.Redis.from_url(server.url) as client:
        assert sizes([client.hget("events", "photos/k")]) == [2]
        s3.delete_object(Bucket="photos", Key="k")
        deliver_to_target("bus")
        assert not client.exists("events")
        s3.put_object(Bucket="photos", Key="k")
        assert attempt(message_format="minio_access") == ""
        targets.send_test(targets.get("bus"))
        ((entry,),) = map(json.loads, client.lrange("events", 0, -1))
        assert entry["EventTime"] == entry["Event"][0]["eventTime"]


@pytest.mark.parametrize("scheme", ["nats", "tls"])
def test_events_are_delivered_to_nats(attempt, tls, request, monkeypatch, scheme):
    server = NatsServer()
    files = ["--tls", "--tlscert", tls.cert, "--tlskey", tls.key] if scheme == "tls" else []
    server.start("--user", "app", "--pass", "right", *files)
    request.addfinalizer(server.stop)

    async def ask(question):
        async with await nats.connect(f"{scheme}://app:right@127.0.0.1:{server.port}") as client:
            return await question(client.jetstream())

    assert "refused" in attempt(endpoint=f"{scheme}://127.0.0.1:9")
    error = attempt(endpoint=f"{scheme}://app@127.0.0.1:{server.port}", secret="wrong")
    assert ("certificate" if files else "Authorization") in error
    monkeypatch.setenv("SSL_CERT_FILE", str(tls.ca))
    assert "Create a JetStream stream" in attempt(secret="right")
    asyncio.run(ask(lambda js: js.add_stream(name="S3", subjects=["events"])))
    assert attempt() == ""
    stored = asyncio.run(ask(lambda js: asyncio.gather(*(js.get_msg("S3", n) for n in (1, 2, 3)))))
    assert sizes(message.data for message in stored) == [0, 1, 2]


def test_events_are_delivered_to_rabbitmq(s3, attempt, tls, request, monkeypatch):
    server = RabbitServer()
    server.start(tls)
    request.addfinalizer(server.stop)
    address = f"127.0.0.1:{server.port}"
    assert "ACCESS_REFUSED" in attempt(endpoint=f"amqp://guest@{address}", secret="wrong")
    assert "NO_ROUTE" in attempt(secret="guest", exchange="amq.topic")
    assert "certificate" in attempt(endpoint=f"amqps://guest@127.0.0.1:{server.tls_port}")
    monkeypatch.setenv("SSL_CERT_FILE", str(tls.ca))
    with amqp.Connection(address) as connection:
        channel = connection.channel()
        channel.queue_declare("work", durable=True)
        channel.queue_bind("work", "amq.topic", "events")
        assert attempt() == ""
        assert sizes(channel.basic_get("work").body for _ in range(3)) == [0, 1, 2]
        s3.put_object(Bucket="photos", Key="k")
        assert attempt(message_format="minio") == ""
        headers = channel.basic_get("work").headers
        assert headers == {"minio-bucket": "photos", "minio-event": "s3:ObjectCreated:Put"}
