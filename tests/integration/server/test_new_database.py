"""An empty SQLite database gets its tables from the models, as the migrations would make them."""

import os
import subprocess
import sys
from contextlib import closing

import pytest
from django.db.utils import ConnectionHandler

from rs3gw.common.environment.database_url import database_settings
from tests.helpers.servers import python_path

LISTS = (
    "SELECT app, name FROM django_migrations",
    "SELECT sql FROM sqlite_master WHERE type = 'trigger' OR sql LIKE '%INDEX%WHERE%'",
    "SELECT user_id, account_id, display_name, is_enabled, revision FROM s3_s3user",
    "SELECT g.name, p.codename FROM auth_group g JOIN auth_group_permissions m "
    "ON m.group_id = g.id JOIN auth_permission p ON p.id = m.permission_id",
)
pytestmark = pytest.mark.django_db


def migrate(url, *words):
    env = os.environ | {"RS3GW_DATABASE_URL": url, "PYTHONPATH": python_path()}
    command = [sys.executable, "-m", "rs3gw", "migrate", *words]
    return subprocess.run(command, env=env, check=True, capture_output=True, text=True).stdout


def connect(url):
    return closing(
        ConnectionHandler({"default": database_settings(url, connections_max=2)})["default"]
    )


def without_length(column):
    """SQLite ignores the length of a text, so `WidenText` leaves it as it was."""
    return column._replace(type_code=column.type_code.partition("(")[0], display_size=None)


def describe(url):
    """Return what a database holds, without the order of columns and the names of constraints."""
    with connect(url) as database:
        look, cursor, found = database.introspection, database.cursor(), {}
        for table in look.table_names():
            cursor.execute(f"SELECT COUNT(*) FROM {table}")
            found[f"{table} rows"] = cursor.fetchone()
            found[f"{table} columns"] = sorted(
                map(without_length, look.get_table_description(cursor, table))
            )
            found[f"{table} constraints"] = set(
                map(str, look.get_constraints(cursor, table).values())
            )
        for query in LISTS:
            cursor.execute(query)
            found[query] = sorted(cursor.fetchall())
            assert found[query]
    return found


def test_new_database_equals_one_that_went_through_all_migrations(tmp_path):
    new, old = f"sqlite://{tmp_path}/new", f"sqlite://{tmp_path}/old"

    assert "Created the tables" in migrate(new)
    with connect(old) as database:
        database.cursor().execute("CREATE TABLE not_empty (number integer)")
        assert "Applying storage.0001_initial" in migrate(old)
        database.cursor().execute("DROP TABLE not_empty")

    assert describe(new) == describe(old)


def test_migrate_plan_creates_no_tables(tmp_path):
    url = f"sqlite://{tmp_path}/planned"

    assert "storage.0001_initial" in migrate(url, "--plan")
    assert "Created the tables" in migrate(url)


def test_one_app_can_be_migrated_before_the_others(tmp_path):
    assert "Applying cluster.0001_initial" in migrate(f"sqlite://{tmp_path}/part", "cluster")
