"""Polars, on the object_store crate of Rust."""

import os

import polars as pl

from tests.clients.protocol import CannotDo, Listing

FILES_ONLY = "it reads and writes files, and nothing else"


class Polars:
    """Stores a body as the only value of a Parquet file."""

    opaque = True

    def __init__(self, endpoint):
        # By default it sends a file of 20 MiB as one PUT.
        os.environ["POLARS_UPLOAD_CHUNK_SIZE"] = str(8 * 2**20)
        self._s3 = {
            "credential_provider": None,
            "storage_options": {
                "aws_endpoint_url": endpoint.url,
                "aws_access_key_id": endpoint.access_key,
                "aws_secret_access_key": endpoint.secret_key,
                "aws_region": endpoint.region,
            },
        }

    def version(self):
        return pl.__version__

    def create_bucket(self, bucket):
        raise CannotDo(FILES_ONLY)

    def put(self, bucket, key, body, metadata):
        frame = pl.DataFrame({"body": [body]})
        frame.write_parquet(f"s3://{bucket}/{key}", statistics=False, **self._s3)

    def get(self, bucket, key):
        return pl.read_parquet(f"s3://{bucket}/{key}", **self._s3).item()

    def metadata(self, bucket, key):
        raise CannotDo("its files have none")

    def upload(self, bucket, key, path):
        self.put(bucket, key, path.read_bytes(), {})

    def download(self, bucket, key, path):
        path.write_bytes(self.get(bucket, key))

    def read_table(self, bucket):
        """Write a table as Parquet and read some rows of one column, which takes ranges."""
        place, number = f"s3://{bucket}/table/numbers.parquet", pl.col("n")
        table = pl.LazyFrame({"n": range(300_000)}).with_columns(text=number.cast(pl.String))
        table.sink_parquet(place, row_group_size=50_000, **self._s3)
        rows = pl.scan_parquet(place, **self._s3).filter(number.is_between(200_000, 200_009))
        return rows.select(number).collect()["n"].to_list() == list(range(200_000, 200_010))

    def list(self, bucket, prefix):
        rows = pl.scan_csv(
            f"s3://{bucket}/{prefix}*", has_header=False, include_file_paths="file", **self._s3
        )
        files = rows.collect()["file"]
        return Listing(frozenset(file.removeprefix(f"s3://{bucket}/") for file in files))

    def copy(self, bucket, source, target):
        raise CannotDo(FILES_ONLY)

    def presign(self, bucket, key):
        raise CannotDo(FILES_ONLY)

    def delete(self, bucket, key):
        raise CannotDo(FILES_ONLY)

    def delete_bucket(self, bucket):
        raise CannotDo(FILES_ONLY)
