"""Nodes on the servers that production has: PostgreSQL for the database, Redis for the broker."""

import contextlib
import os
import subprocess
import sys
import tempfile
from functools import partial
from pathlib import Path

import psycopg
from celery import Celery

from tests.crash.client import Client
from tests.crash.node import CrashNode
from tests.probe.cluster import MANAGE, wait_until
from tests.servers import PostgresServer, RedisServer, write_empty_database

# All connections of the node: those of this test call themselves something.
END_OTHERS = (
    "SELECT pg_terminate_backend(pid) FROM pg_stat_activity "
    "WHERE backend_type = 'client backend' AND application_name <> 'test'"
)


def test_nodes_on_postgresql_replicate_and_come_back(clusters):
    cluster = clusters.get(topology="us-east-1:2", mode="sync", database="postgres")
    first, second = cluster.nodes
    one, two = cluster.s3(first), cluster.s3(second)
    one.create_bucket(Bucket="photos")
    body = os.urandom(3 * 2**20)
    one.put_object(Bucket="photos", Key="small", Body=b"hello")
    one.put_object(Bucket="photos", Key="large", Body=body)
    assert two.get_object(Bucket="photos", Key="small")["Body"].read() == b"hello"
    assert two.get_object(Bucket="photos", Key="large")["Body"].read() == body
    cluster.kill(second["node_id"])
    cluster.restart(second["node_id"])
    assert two.get_object(Bucket="photos", Key="large")["Body"].read() == body
    two.delete_object(Bucket="photos", Key="small")
    assert one.list_objects_v2(Bucket="photos")["KeyCount"] == 1


def test_worker_uses_external_redis():
    redis = RedisServer()
    redis.start()
    directory = tempfile.mkdtemp(prefix="rs3gw-worker-")
    env = os.environ | {"RS3GW_DATA_DIR": directory, "RS3GW_BROKER_URL": redis.url}
    write_empty_database(Path(directory, "rs3gw.sqlite3"))
    subprocess.run([sys.executable, str(MANAGE), "init_node"], env=env, check=True, timeout=120)
    with (Path(directory) / "log").open("wb") as log:
        worker = subprocess.Popen(
            [sys.executable, str(MANAGE), "worker"], env=env, stdout=log, stderr=subprocess.STDOUT
        )
    try:
        application = Celery("probe", broker=redis.url, set_as_current=False)

        def answering():
            return {name for answer in application.control.ping(timeout=0.5) for name in answer}

        wait_until(lambda: len(answering()) == 2, 30, "both workers answer")
        application.close()
    finally:
        worker.terminate()
        worker.wait(timeout=20)
        redis.stop()


def test_exhausted_database_connections_return_503(tmp_path):
    server = PostgresServer()
    server.start()
    node = CrashNode(tmp_path, database_url=server.url)
    connect = partial(psycopg.connect, server.url, application_name="test")
    taken = []
    try:
        node.start()
        client = Client(node.port)
        client.ask("PUT", "crowded")
        client.ask("PUT", "crowded", "key", body=b"kept")
        with connect(autocommit=True) as first:
            with contextlib.suppress(psycopg.OperationalError):
                while True:
                    taken.append(connect())
            # The node loses what it had, and others are quicker to take its places.
            while first.execute(END_OTHERS).rowcount:
                with contextlib.suppress(psycopg.OperationalError):
                    while True:
                        taken.append(connect())
            for method in ("GET", "PUT", "DELETE", "HEAD"):
                assert client.send(method, "crowded", "key").status == 503
        for connection in taken:
            connection.close()
        wait_until(
            lambda: client.send("GET", "crowded", "key").body == b"kept", 30, "the node recovers"
        )
        client.ask("PUT", "crowded", "key", body=b"new")
        client.close()
    finally:
        node.stop()
        server.stop()
