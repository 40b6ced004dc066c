"""A node inside the benchmark's own process, whose tables are filled by SQL."""

import os


def prepare(directory):
    """Let Django of this process use a node of its own in a directory."""
    os.environ |= {
        "RS3GW_DATA_DIR": str(directory),
        "RS3GW_SECRET_KEY": "bench-" * 8,
        "RS3GW_ALLOWED_HOSTS": "testserver",
        "DJANGO_SETTINGS_MODULE": "rs3gw.settings",
    }
    import django
    from django.core.management import call_command

    django.setup()
    call_command("migrate", verbosity=0)


def multiply(table, count, *, like="1 = 1 ORDER BY id DESC LIMIT 1", **changes):
    """Add rows like others of a table, by default the last one.

    Args:
        table: Its name.
        count: How many for each of them.
        like: Which ones, as an SQL condition.
        changes: What differs, by column, as SQL in which `n.i` counts from 1.
    """
    from django.db import connection

    with connection.cursor() as cursor:
        names = [
            column.name
            for column in connection.introspection.get_table_description(cursor, table)
            if column.name != "id"
        ]
        values = ", ".join(changes.get(name, f't."{name}"') for name in names)
        columns = ", ".join(f'"{name}"' for name in names)
        cursor.execute(
            f"WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < {count}) "
            f"INSERT INTO {table} ({columns}) SELECT {values} "
            f"FROM n, (SELECT * FROM {table} WHERE {like}) t"
        )
