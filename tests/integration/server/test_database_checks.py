"""A node runs on the database that it is given, or says at the start why not."""

import os
import sqlite3
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing

import psycopg
import pytest
from django.db import DatabaseError, connection
from django.db.utils import ConnectionHandler

from rs3gw.common.environment.database_url import database_settings
from rs3gw.start import database_checks
from tests.faults.crash.client import Client
from tests.faults.crash.node import CrashNode
from tests.helpers.servers import PostgresServer, python_path


def test_old_sqlite_is_refused_with_advice(monkeypatch):
    monkeypatch.setattr(connection, "vendor", "sqlite")
    monkeypatch.setattr(sqlite3, "sqlite_version_info", (3, 34, 1))
    database_checks.check()
    monkeypatch.setattr(sqlite3, "sqlite_version_info", (3, 26, 0))
    with pytest.raises(database_checks.UnusableDatabase, match=r"needs 3\.34\. Use a Python"):
        database_checks.check()


@pytest.fixture(scope="module")
def server():
    server = PostgresServer()
    server.start()
    yield server
    server.stop()


def database(server, name, options="", *settings):
    with psycopg.connect(server.url, autocommit=True) as admin:
        admin.execute(f"CREATE DATABASE {name} TEMPLATE template0 {options}")
        for setting in settings:
            admin.execute(f"ALTER DATABASE {name} SET {setting}")
    return server.url.removesuffix("postgres") + name


def refusal(url, tmp_path, command="init_node"):
    env = {"RS3GW_DATABASE_URL": url, "RS3GW_DATA_DIR": str(tmp_path), "PYTHONPATH": python_path()}
    words = [sys.executable, "-m", "rs3gw", command]
    done = subprocess.run(words, env=os.environ | env, capture_output=True, text=True, timeout=250)
    assert done.returncode == 1
    assert "Traceback" not in done.stderr
    return done.stderr


@pytest.mark.parametrize(
    ("encoding", "command"), [("LATIN1", "init_node"), ("SQL_ASCII", "migrate")]
)
def test_new_database_must_be_in_utf8(server, tmp_path, encoding, command):
    url = database(server, encoding.lower(), f"ENCODING '{encoding}' LOCALE 'C'")
    assert f"encoding {encoding}, and rs3gw needs UTF8" in refusal(url, tmp_path, command)


def test_read_only_database_is_refused(server, tmp_path):
    url = database(server, "frozen", "", "default_transaction_read_only = on")
    assert "The database is read-only" in refusal(url, tmp_path)
    with psycopg.connect(server.url, autocommit=True) as admin:
        admin.execute("CREATE USER guest; REVOKE CREATE ON SCHEMA public FROM PUBLIC")
    assert "GRANT CREATE" in refusal(server.url.replace("rs3gw@", "guest@"), tmp_path)


def test_failed_connection_is_explained(server, tmp_path):
    assert 'database "postgres2" does not exist' in refusal(f"{server.url}2", tmp_path)


def test_node_works_with_unusual_postgres_defaults_and_legacy_encoding(server, tmp_path):
    url = database(
        server,
        "unusual",
        "LOCALE_PROVIDER icu ICU_LOCALE 'en-u-ka-shifted'",
        "default_transaction_isolation = 'serializable'",
        "DateStyle = 'German'",
        "timezone = 'Asia/Tokyo'",
        "client_encoding = 'LATIN1'",
        "standard_conforming_strings = off",
    )
    node = CrashNode(tmp_path, database_url=url)

    def put(number):
        with closing(Client(node.port)) as client:
            return client.send("PUT", "a-z", f"日本{number % 2}", body=b"kept").status

    try:
        node.start()
        with closing(Client(node.port)) as client, ThreadPoolExecutor(8) as threads:
            client.ask("PUT", "abc")
            client.ask("PUT", "a-z")
            assert set(threads.map(put, range(60))) == {200}
            listed = client.ask("GET", "").body
            assert listed.index(b">a-z<") < listed.index(b">abc<")
        node.stop()
        # As if an earlier release had created its tables in such a database.
        with psycopg.connect(server.url, autocommit=True) as admin:
            admin.execute(
                "UPDATE pg_database SET encoding = 0, datlocprovider = 'c' "
                "WHERE datname = 'unusual'"
            )
        node.start()
        with closing(Client(node.port)) as client:
            assert client.ask("GET", "a-z", "日本1").body == b"kept"
        assert "the encoding SQL_ASCII" in node.log_tail()
    finally:
        node.stop()


def test_session_of_a_pooler_keeps_no_cursor_and_stays_writable(server, db):
    found = database_settings(server.url, connections_max=2, is_read_only=True)
    del found["OPTIONS"]["pool"]
    with closing(ConnectionHandler({"default": {}, "pooled": found})["pooled"]) as own:
        assert not own.is_behind_pooler
        own.is_behind_pooler = True
        with own.chunked_cursor() as cursor:
            cursor.execute("SELECT current_setting('default_transaction_read_only')")
            assert cursor.fetchone() == ("off",)
            assert not own.connection.execute("SELECT name FROM pg_cursors").fetchall()
            with pytest.raises(DatabaseError, match="read-only"):
                cursor.execute("CREATE TABLE written (number integer)")
