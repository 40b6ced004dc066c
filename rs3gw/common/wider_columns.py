"""Lets a column take longer texts, without reading its table."""

from typing import Any

from django.db import migrations


class WidenText(migrations.AlterField):
    """SQLite has no limit, but would copy the table. PostgreSQL changes only its catalog."""

    def database_forwards(
        self, app_label: str, schema_editor: Any, from_state: Any, to_state: Any
    ) -> None:
        if schema_editor.connection.vendor != "sqlite":
            super().database_forwards(app_label, schema_editor, from_state, to_state)
