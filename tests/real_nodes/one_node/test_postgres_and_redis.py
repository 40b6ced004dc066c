"""Nodes on the servers that production has: PostgreSQL for the database, Redis for the broker."""

import contextlib
import os
import subprocess
import sys
from functools import partial

import psycopg
from celery import Celery

from tests.faults.crash.client import Client
from tests.faults.crash.node import CrashNode
from tests.helpers.nodes.cluster import MANAGE, wait_until
from tests.helpers.server_process import ServerProcess
from tests.helpers.servers import PostgresServer, RedisServer, write_empty_database

# All connections of the node: those of this test call themselves something.
END_OTHERS = (
    "SELECT pg_terminate_backend(pid) FROM pg_stat_activity "
    "WHERE backend_type = 'client backend' AND application_name <> 'test'"
)


def test_worker_uses_external_redis(tmp_path):
    redis = RedisServer()
    redis.start()
    env = os.environ | {"RS3GW_DATA_DIR": str(tmp_path), "RS3GW_BROKER_URL": redis.url}
    write_empty_database(tmp_path / "rs3gw.sqlite3")
    subprocess.run([sys.executable, str(MANAGE), "init_node"], env=env, check=True, timeout=120)
    worker = ServerProcess([sys.executable, MANAGE, "worker"], env=env, log_file=tmp_path / "log")
    try:
        application = Celery("probe", broker=redis.url, set_as_current=False)

        def answering():
            return {name for answer in application.control.ping(timeout=0.5) for name in answer}

        wait_until(lambda: len(answering()) == 2, 30, "both workers answer")
        application.close()
    finally:
        worker.stop()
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
            (places,) = first.execute("SHOW max_connections").fetchone()

            def take_all_places():
                # The node loses what it had, and others are quicker to take its places.
                first.execute(END_OTHERS)
                with contextlib.suppress(psycopg.OperationalError):
                    while True:
                        taken.append(connect())
                return len([first, *taken]) == int(places)

            wait_until(take_all_places, 60, "the test has all connections")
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
