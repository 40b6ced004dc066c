"""Which clients there are, and where each one's code and environment is."""

import json
import re
import sys
from dataclasses import dataclass
from pathlib import Path

from tests.helpers.programs import INSTALLED

ROOT = Path(__file__).resolve().parents[2]
HERE = Path(__file__).parent
PYTHON = ROOT / ".venv-clients" / "bin" / "python"
NODE_MODULES = ROOT / ".clients" / "node_modules"


@dataclass(frozen=True, slots=True)
class Source:
    """Where clients come from: the Python that runs their drivers, and the file that pins them."""

    python: Path
    pins: Path | None = None


PROJECT = Source(Path(sys.executable), ROOT / "requirements-dev.txt")
PYPI = Source(PYTHON, HERE / "requirements.txt")
NPM = Source(Path(sys.executable), HERE / "js" / "package.json")
# Debian and conda-forge: the version is whichever they have today.
SYSTEM = Source(Path(sys.executable))


@dataclass(frozen=True, slots=True)
class Entry:
    """A client: its name in the table, its driver as `module.Class`, and its package."""

    name: str
    driver: str
    source: Source
    package: str
    program: Path | None = None

    @property
    def needs(self) -> str | None:
        """What it needs that PyPI does not have."""
        return {NPM: "node", SYSTEM: self.package}.get(self.source)

    @property
    def pinned_version(self) -> str | None:
        if self.source.pins is None:
            return None
        text = self.source.pins.read_text(encoding="utf-8")
        if self.source is NPM:
            return json.loads(text)["dependencies"][self.package]
        return dict(re.findall(r"^([\w.-]+)==(\S+)", text, re.MULTILINE))[self.package]

    def missing(self) -> Path | None:
        """Return the file that shows that the client is not installed, or None."""
        module = NODE_MODULES / self.package if self.source is NPM else None
        wanted = filter(None, (self.source.python, self.program, module))
        return next((path for path in wanted if not path.exists()), None)


DEBIAN = Path("/usr/bin")
AWS_SDK = "@aws-sdk/client-s3"
ROSTER = [
    Entry("boto3", "boto3_client.Boto3", PROJECT, "boto3"),
    Entry("boto3, virtual-hosted", "boto3_client.Boto3Virtual", PROJECT, "boto3"),
    Entry("boto3 with CRT", "crt_client.Boto3Crt", PROJECT, "awscrt"),
    Entry("aws-cli", "awscli_client.AwsCli", PROJECT, "awscli"),
    Entry("aws-cli of Debian", "awscli_client.AwsCliDebian", SYSTEM, "awscli", DEBIAN / "aws"),
    Entry("rclone", "rclone_client.Rclone", SYSTEM, "rclone", INSTALLED / "rclone"),
    Entry("rclone of Debian", "rclone_client.RcloneDebian", SYSTEM, "rclone", DEBIAN / "rclone"),
    Entry("s3cmd", "s3cmd_client.S3cmd", PYPI, "s3cmd"),
    Entry("s5cmd", "s5cmd_client.S5cmd", SYSTEM, "s5cmd", INSTALLED / "s5cmd"),
    Entry("minio-py", "minio_client.MinioPy", PYPI, "minio"),
    Entry("s3fs", "s3fs_client.S3fs", PYPI, "s3fs"),
    Entry("obstore", "obstore_client.Obstore", PYPI, "obstore"),
    Entry("smart_open", "smart_open_client.SmartOpen", PYPI, "smart-open"),
    Entry("django-storages", "django_storages_client.DjangoStorages", PYPI, "django-storages"),
    Entry("pyarrow", "pyarrow_client.PyArrow", PYPI, "pyarrow"),
    Entry("pyiceberg", "pyiceberg_client.PyIceberg", PYPI, "pyiceberg"),
    Entry("LanceDB", "lancedb_client.LanceDb", PYPI, "lancedb"),
    Entry("Polars", "polars_client.Polars", PYPI, "polars"),
    Entry("DuckDB httpfs", "duckdb_client.DuckDb", PYPI, "duckdb"),
    Entry("AWS SDK for JavaScript", "js_client.AwsSdkJs", NPM, AWS_SDK),
    Entry("AWS SDK for JavaScript, virtual-hosted", "js_client.AwsSdkJsVirtual", NPM, AWS_SDK),
    Entry("minio-js", "js_client.MinioJs", NPM, "minio"),
    Entry("restic", "restic_client.Restic", SYSTEM, "restic", DEBIAN / "restic"),
]
