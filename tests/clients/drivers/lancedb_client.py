"""LanceDB, which finds a table's newest version by a listing and commits with `If-None-Match`."""

import threading
from concurrent.futures import ThreadPoolExecutor

import lancedb
import pyarrow as pa

from tests.clients.compare import same
from tests.clients.protocol import COMMAND_SECONDS, CannotDo

TABLES_ONLY = "it works on tables, and nothing else"
TABLE = "rows"
WRITERS, APPENDS, ROWS = 3, 6, 1000


class LanceDb:
    """Stores a body as the only row of a table, in a database whose location is the key."""

    opaque = True
    table_remark = f"every row of a table to which {WRITERS} writers appended at the same time"

    def __init__(self, endpoint):
        self._options = {
            "endpoint": endpoint.url,
            "allow_http": str(not endpoint.is_tls).lower(),
            "aws_access_key_id": endpoint.access_key,
            "aws_secret_access_key": endpoint.secret_key,
            # Without a region, it asks Amazon where the bucket is.
            "region": endpoint.region,
        }

    def _connect(self, bucket, key):
        """Return a new connection, which has nothing in its cache."""
        return lancedb.connect(f"s3://{bucket}/{key}", storage_options=self._options)

    def _column(self, bucket, key, name):
        return self._connect(bucket, key).open_table(TABLE).to_arrow()[name].to_pylist()

    def version(self):
        return lancedb.__version__

    def create_bucket(self, bucket):
        raise CannotDo(TABLES_ONLY)

    def put(self, bucket, key, body, metadata):
        self._connect(bucket, key).create_table(TABLE, pa.table({"body": [body]}))

    def get(self, bucket, key):
        [body] = self._column(bucket, key, "body")
        return body

    def metadata(self, bucket, key):
        raise CannotDo("its files have none")

    def upload(self, bucket, key, path):
        self.put(bucket, key, path.read_bytes(), {})

    def download(self, bucket, key, path):
        path.write_bytes(self.get(bucket, key))

    def read_table(self, bucket):
        """Let several writers append at once, and look for each row that was confirmed."""
        self._connect(bucket, "numbers").create_table(TABLE, schema=pa.schema({"n": pa.int64()}))
        tables = [self._connect(bucket, "numbers").open_table(TABLE) for _ in range(WRITERS)]
        start = threading.Barrier(WRITERS)

        def append(table, batch):
            start.wait(COMMAND_SECONDS)
            table.add(pa.table({"n": range(batch * ROWS, (batch + 1) * ROWS)}))

        with ThreadPoolExecutor(WRITERS) as pool:
            for first in range(0, WRITERS * APPENDS, WRITERS):
                list(pool.map(append, tables, range(first, first + WRITERS)))
        found = self._column(bucket, "numbers", "n")
        same(len(found), WRITERS * APPENDS * ROWS, "the number of rows")
        return sorted(found) == list(range(len(found)))

    def list(self, bucket, prefix):
        raise CannotDo(TABLES_ONLY)

    def copy(self, bucket, source, target):
        raise CannotDo(TABLES_ONLY)

    def presign(self, bucket, key):
        raise CannotDo(TABLES_ONLY)

    def delete(self, bucket, key):
        self._connect(bucket, key).drop_table(TABLE)

    def delete_bucket(self, bucket):
        raise CannotDo(TABLES_ONLY)
