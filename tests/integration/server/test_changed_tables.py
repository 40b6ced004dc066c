"""After a migration, SQLite checks the foreign keys that it may have broken, and no others."""

from contextlib import closing

import pytest
from django.db import IntegrityError
from django.db.utils import ConnectionHandler

from rs3gw.common.environment.database_url import database_settings

TABLES = """
    CREATE TABLE parent (id integer PRIMARY KEY, name text);
    CREATE TABLE child (id integer PRIMARY KEY, parent_id integer REFERENCES parent (id));
    CREATE TABLE other (id integer PRIMARY KEY);
    CREATE TRIGGER orphan AFTER INSERT ON other BEGIN DELETE FROM parent; END;
    INSERT INTO parent VALUES (1, ''); INSERT INTO child VALUES (1, 1)
"""
REBUILD = (
    "CREATE TABLE new__{0} (id integer PRIMARY KEY, {1}); INSERT INTO new__{0} SELECT * FROM {0};"
    "DROP TRIGGER orphan; DROP TABLE {0}; ALTER TABLE new__{0} RENAME TO {0}"
)


@pytest.fixture
def database(db, tmp_path):
    settings = database_settings(f"sqlite://{tmp_path}/tables", connections_max=2)
    with closing(ConnectionHandler({"default": settings})["default"]) as wrapper:
        wrapper.cursor().executescript(TABLES)
        yield wrapper


def migrate(database, statements):
    with database.schema_editor(atomic=False) as editor:
        for statement in statements.split(";"):
            editor.execute(statement)


@pytest.mark.parametrize(
    "statements",
    [
        "INSERT INTO child VALUES (2, 2)",
        "UPDATE child SET parent_id = 2",
        "DELETE FROM parent",
        "UPDATE parent SET id = 2",
        "INSERT INTO other VALUES (1)",
        REBUILD.format("child", "parent_id integer REFERENCES other (id)"),
        REBUILD.format("parent", "name text") + "; DELETE FROM parent",
    ],
)
def test_migration_that_breaks_a_reference_fails(database, statements):
    with pytest.raises(IntegrityError, match="table 'child'"):
        migrate(database, statements)


@pytest.mark.parametrize(
    "statements",
    [
        "ALTER TABLE child ADD COLUMN size integer",
        "UPDATE parent SET name = 'new'",
        REBUILD.format("parent", "name text NOT NULL"),
    ],
)
def test_migration_does_not_read_references_that_it_leaves_alone(database, statements):
    with database.constraint_checks_disabled():
        database.cursor().execute("INSERT INTO child VALUES (2, 2)")

    migrate(database, statements)

    with pytest.raises(IntegrityError):
        database.check_constraints()
