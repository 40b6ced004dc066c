"""`rs3gw check` cannot change the database."""

import pytest
from django.conf import settings
from django.db import DatabaseError, connection
from django.db.utils import ConnectionHandler

from rs3gw.common.environment.database_url import database_settings


def test_read_only_connection_refuses_writes(tmp_path, db):
    if connection.vendor == "sqlite":
        found = database_settings(f"sqlite:///{tmp_path}/own", connections_max=2, is_read_only=True)
    else:
        found = database_settings(settings.RS3GW_DATABASE_URL, connections_max=2, is_read_only=True)
        found["NAME"] = connection.settings_dict["NAME"]
    own = ConnectionHandler({"default": {}, "reader": found})["reader"]
    try:
        with own.cursor() as cursor:
            cursor.execute("SELECT 1")
            with pytest.raises(DatabaseError, match=r"read.?only"):
                cursor.execute("CREATE TABLE written (number integer)")
    finally:
        own.close()
        if connection.vendor != "sqlite":
            own.close_pool()
