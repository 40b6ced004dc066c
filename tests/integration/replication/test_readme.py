"""The examples of replication/README.md run as they stand."""

import re
from pathlib import Path

import pytest

from replication.log.writes import bucket_writes, object_writes
from rs3gw.storage import clock_shards
from rs3gw.storage.core.objects import ObjectHeaders
from rs3gw.storage.disks import blobs

README = Path(__file__).resolve().parents[3] / "replication" / "README.md"


@pytest.mark.django_db(transaction=True)
def test_every_readme_example_runs(capsys):
    clock_shards.init_clock()
    bucket = bucket_writes.create_bucket(name="test")
    bucket_writes.create_bucket(name="my-bucket")
    entry = object_writes.put_object(
        bucket=bucket, key="file.txt", body=blobs.stage([b"x" * 1024]), headers=ObjectHeaders()
    )
    examples = re.findall(r"```python\n(.*?)```", README.read_text(), re.DOTALL)
    names = {"etag": entry.etag}
    for example in examples:
        exec(compile(example, str(README), "exec"), names)
    assert len(examples) >= 7
    printed = capsys.readouterr().out
    assert "Events replicated: " in printed
    assert "P95 lag: " in printed
