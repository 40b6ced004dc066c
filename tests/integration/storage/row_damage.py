"""Damage the columns of an index row."""

from django.db import connection

from rs3gw.storage import bucket_rows, rows
from rs3gw.storage.core.siblings import Stamp
from rs3gw.storage.models import Bucket

# What is wrong with a value, as SQL; the rest is text in which the last sign changes.
NUMBERS = ("actor", "seq", "hlc", "size_bytes", "placing", "listed_sum", "entry_sum")
OTHER = {
    "context": """'{"5": 6}'""",
    "headers": """'{"owner": "olgb"}'""",
    "metadata": """'{"one": "3", "Two": "x: y, z"}'""",
    "tags": """'{"colour": "blud"}'""",
    "checksums": """'{"CRC32": "AAAAAA=="}'""",
    "parts": """'[[1, 2, "e", "s", {}]]'""",
    "settles": """'{"writes": [[1, 2, 3]]}'""",
    "state": "'livd'",
    "is_latest": "NOT is_latest",
    "version_id": "'nulm'",
    "checksum_type": "'COMPOSITE'",
    "origin_region": "'us-east-0'",
}
COLUMNS = [name.strip('"') for name in rows.ENTRY_COLUMNS.split(", ")][1:]


def corrupt_column(column, row_id):
    """Change one value of a row without updating its checksums."""
    if column == "bucket_id":
        value = str(other_bucket().pk)
    elif column in NUMBERS:
        value = f'"{column}" + 1024'
    else:
        value = OTHER.get(column, f"substr({column}, 1, length({column}) - 1) || '?'")
    with connection.cursor() as cursor:
        cursor.execute(
            f'UPDATE storage_objectversion SET "{column}" = {value} WHERE id = %s', [row_id]
        )
        assert cursor.rowcount == 1


def other_bucket():
    found = Bucket.objects.filter(name="other").first()
    return found or bucket_rows.insert_bucket(
        name="other",
        incarnation="00000000-0000-4000-8000-000000000001",
        owner="root",
        region="us-east-1",
        stamp=Stamp(1, 1, 1),
    )
