"""Emptying the database behind a test that has committed: only tables that hold anything.

Django empties all tables, and makes permissions and roles anew. That took longer than most tests.
"""

from django.db import connection, transaction
from django.test import TransactionTestCase

from rs3gw.server.management.commands.migrate import create_root_account

# Made by migrations and their signals, and the same for all tests.
KEPT = (
    "django_migrations",
    "django_content_type",
    "auth_permission",
    "auth_group",
    "auth_group_permissions",
)
ROLES = (
    "SELECT g.name, COUNT(*) FROM auth_group g JOIN auth_group_permissions p ON p.group_id = g.id "
    "GROUP BY g.name ORDER BY g.name"
)
_empty_wholly = TransactionTestCase._fixture_teardown


class Emptying:
    """Knows the tables and the roles of this run's database."""

    def __init__(self):
        self._tables = self._roles = None

    def __call__(self, test_case):
        """Empty the database; a `TransactionTestCase._fixture_teardown`."""
        with connection.cursor() as cursor:
            cursor.execute(ROLES)
            roles = cursor.fetchall()
            self._roles = self._roles or roles
            if roles != self._roles or not roles:
                cursor.execute("DELETE FROM storage_bodylocation")
                _empty_wholly(test_case)
                cursor.execute("DELETE FROM storage_usagechange")
                return
            if self._tables is None:
                self._tables = set(connection.introspection.table_names(cursor)) - set(KEPT)
            looks = [f"SELECT '{t}' WHERE EXISTS (SELECT 1 FROM {t})" for t in self._tables]
            cursor.execute(" UNION ALL ".join(looks))
            filled = [name for (name,) in cursor.fetchall()]
            # Constraints are looked at when the transaction ends.
            with transaction.atomic():
                # Deleting the others adds to the totals, by a trigger.
                for name in (*filled, "storage_disktotal", "storage_usagechange"):
                    cursor.execute(f"DELETE FROM {name}")


def install():
    """Let all tests of this run be emptied in this way."""
    emptying = Emptying()

    def leave_as_migrated(test_case):
        emptying(test_case)
        create_root_account()

    TransactionTestCase._fixture_teardown = leave_as_migrated
