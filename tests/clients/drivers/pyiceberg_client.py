"""pyiceberg: Iceberg tables with a catalog in SQLite, through its default FileIO, pyarrow."""

import pyarrow as pa
import pyiceberg
from pyiceberg.catalog.sql import SqlCatalog
from pyiceberg.io.pyarrow import PyArrowFileIO

from tests.clients.compare import same
from tests.clients.protocol import CannotDo

TABLES_ONLY = "it works on tables, and nothing else"
NAMESPACE = "tests"


class PyIceberg:
    """Stores a body as the only row of a table, whose location is the key."""

    opaque = True

    def __init__(self, endpoint):
        properties = {
            "uri": f"sqlite:///{endpoint.directory}/catalog.sqlite3",
            "s3.endpoint": endpoint.url,
            "s3.access-key-id": endpoint.access_key,
            "s3.secret-access-key": endpoint.secret_key,
            # Without a region, it asks Amazon where the bucket is.
            "s3.region": endpoint.region,
        }
        self._catalog = SqlCatalog("local", **properties)
        self._catalog.create_namespace(NAMESPACE)

    def _create(self, bucket, key, schema):
        table = self._catalog.create_table((NAMESPACE, key), schema, f"s3://{bucket}/{key}")
        same(type(table.io), PyArrowFileIO, "the FileIO")
        return table

    def _scan(self, key, **options):
        return self._catalog.load_table((NAMESPACE, key)).scan(**options).to_arrow()

    def version(self):
        return pyiceberg.__version__

    def create_bucket(self, bucket):
        raise CannotDo(TABLES_ONLY)

    def put(self, bucket, key, body, metadata):
        rows = pa.table({"body": [body]})
        self._create(bucket, key, rows.schema).append(rows)

    def get(self, bucket, key):
        [body] = self._scan(key)["body"].to_pylist()
        return body

    def metadata(self, bucket, key):
        raise CannotDo("its files have none")

    def upload(self, bucket, key, path):
        self.put(bucket, key, path.read_bytes(), {})

    def download(self, bucket, key, path):
        path.write_bytes(self.get(bucket, key))

    def read_table(self, bucket):
        """Create a table, append twice, and scan for rows of both appends."""
        rows = pa.table({"n": range(300_000)})
        table = self._create(bucket, "numbers", rows.schema)
        table.append(rows[:200_005])
        table.append(rows[200_005:])
        found = self._scan("numbers", row_filter="n >= 200000 and n < 200010")
        return sorted(found["n"].to_pylist()) == list(range(200_000, 200_010))

    def list(self, bucket, prefix):
        raise CannotDo("its manifests name the files")

    def copy(self, bucket, source, target):
        raise CannotDo(TABLES_ONLY)

    def presign(self, bucket, key):
        raise CannotDo(TABLES_ONLY)

    def delete(self, bucket, key):
        self._catalog.purge_table((NAMESPACE, key))

    def delete_bucket(self, bucket):
        raise CannotDo(TABLES_ONLY)
