"""A real MinIO and its client `mc`, which know no address but those of the test."""

import base64
import hashlib
import json
import os
import subprocess
import zipfile
from contextlib import ExitStack
from datetime import UTC, datetime
from pathlib import Path

import requests

from cluster import certificate_authority
from rs3gw.common.environment import minio_drives
from tests.faults.crash.client import SECRET_KEY
from tests.helpers.nodes.cluster import DevCluster
from tests.helpers.programs import INSTALLED, program
from tests.helpers.servers import ENDS_WITH_US, _Server, wait_until
from tests.helpers.webhooks import webhook

ROOT_USER = "minio-root"
HOOK_TOKEN = "token-of-the-hook"


class Mc:
    """`mc` in a directory of its own; its configuration replaces the built-in aliases."""

    def __init__(self, directory, alias, url, access_key, secret_key):
        self.directory = directory
        known = {"url": url, "accessKey": access_key, "secretKey": secret_key, "api": "s3v4"}
        (directory / ".mc").mkdir()
        config = {"version": "10", "aliases": {alias: known | {"path": "on"}}}
        (directory / ".mc" / "config.json").write_text(json.dumps(config))

    def __call__(self, line, *, given="", check=True):
        """Run a command with `given` as its input, and return what it printed."""
        done = subprocess.run(
            [program("mc"), "--config-dir", self.directory / ".mc", *line.split()],
            cwd=self.directory,
            env={"HOME": str(self.directory), "PATH": os.defpath, "MC_UPDATE": "off"},
            input=given,
            capture_output=True,
            text=True,
            timeout=120,
            check=False,
        )
        assert not (check and done.returncode), f"mc {line}: {done.stdout}{done.stderr}"
        return done.stdout + done.stderr


class MinioServer(_Server):
    """Its alias is `old`, and all its keys have the secret `SECRET_KEY`."""

    def __init__(self, drives=1, *, is_oldest=False, **variables):
        """`is_oldest` chooses the oldest release that conda-forge has, instead of the newest."""
        super().__init__()
        self.drive_count, self._given = drives, variables
        self.further_pools = []
        self._program = INSTALLED.parent / "oldest/bin/minio" if is_oldest else program("minio")

    @property
    def pattern(self):
        """Its drives, as its command names them."""
        return f"{self.directory}/data" + f"{{1...{self.drive_count}}}" * (self.drive_count > 1)

    @property
    def drives(self):
        return list(map(Path, minio_drives.expand([self.pattern, *self.further_pools])))

    @property
    def variables(self):
        return {
            "MINIO_ROOT_USER": ROOT_USER,
            "MINIO_ROOT_PASSWORD": SECRET_KEY,
            "MINIO_KMS_SECRET_KEY": f"key:{self._kms_key}",
            "MINIO_NOTIFY_WEBHOOK_ENABLE_HOOK": "on",
            "MINIO_NOTIFY_WEBHOOK_ENDPOINT_HOOK": self.hook.url,
            "MINIO_NOTIFY_WEBHOOK_AUTH_TOKEN_HOOK": HOOK_TOKEN,
            **self._given,
        }

    def __enter__(self):
        self.url = f"http://127.0.0.1:{self.port}"
        self.mc = Mc(self.directory, "old", self.url, ROOT_USER, SECRET_KEY)
        self.s3 = self.client(ROOT_USER)
        self._kms_key = base64.b64encode(os.urandom(32)).decode()
        with ExitStack() as stack:
            self.hook = stack.enter_context(webhook())
            stack.callback(self.stop)
            self.start()
            self._stack = stack.pop_all()
        return self

    def __exit__(self, *_):
        self._stack.close()

    def start(self):
        self._run()
        wait_until(
            lambda: "readwrite" in self.mc("admin policy ls old", check=False),
            seconds=60,
            what="MinIO answers",
        )

    def launch(self):
        """Start it, and wait only for its port. Unlike `start`, this works with root turned off."""
        self._run()

    def log_text(self):
        """Return what it has printed since its last start."""
        return (self.directory / "log").read_text(errors="replace")

    def set_variable(self, name, value):
        """Set a variable of its environment, from the next start on."""
        self._given[name] = value

    def start_with_tls(self):
        """Start it for `s3` alone, without `mc`."""
        now, folder = datetime.now(UTC), self.directory / "certificates"
        folder.mkdir()
        certificate_authority.create(now).issue([], ["127.0.0.1"], days=1, now=now).write(folder)
        (folder / "tls.crt").rename(folder / "public.crt")
        (folder / "tls.key").rename(folder / "private.key")
        self.url, trust = f"https://127.0.0.1:{self.port}", str(folder / "ca.crt")
        self.s3 = self.client(ROOT_USER, verify=trust)
        self._run("--certs-dir", folder)
        health = f"{self.url}/minio/health/cluster"
        wait_until(
            lambda: requests.get(health, verify=trust, timeout=60).ok,
            seconds=60,
            what="MinIO answers",
        )

    def _run(self, *options):
        env = {
            "HOME": self.directory,
            **self.variables,
            # Otherwise it refuses drives that are folders on the system's disk.
            "MINIO_CI_CD": "on",
            **dict.fromkeys(("MINIO_UPDATE", "MINIO_BROWSER", "MINIO_CALLHOME_ENABLE"), "off"),
        }
        words = ["server", "--address", f"127.0.0.1:{self.port}", *options]
        words += [self.pattern, *self.further_pools]
        pairs = [f"{name}={value}" for name, value in env.items()]
        self._launch([*ENDS_WITH_US, "env", "-i", *pairs, self._program, *words])

    def kill(self):
        """End the process, and keep its data for `start`."""
        self._process.kill()
        self._process.wait()

    def shut_down(self):
        """Like `kill`, but as `docker stop` would."""
        self._process.terminate()
        self._process.wait(60)

    def client(self, key, **config):
        return DevCluster.client_with(
            {"s3_url": self.url, "region": "us-east-1"}, key, SECRET_KEY, **config
        )

    def policy_file(self, *statements):
        document = {"Version": "2012-10-17", "Statement": statements}
        (self.directory / "policy.json").write_text(json.dumps(document))
        return "policy.json"

    def import_iam(self, **files):
        """Create many users, policies or keys at once, from files as an IAM export has them."""
        with zipfile.ZipFile(self.directory / "given.zip", "w") as archive:
            for name, content in files.items():
                archive.writestr(f"iam-assets/{name}.json", json.dumps(content))
        self.mc("admin cluster iam import old given.zip")

    def export(self, kind, target="old"):
        """Return the path of a new export of the kind `bucket` or `iam`."""
        self.mc(f"admin cluster {kind} export {target}")
        [made] = self.directory.rglob(f"*-{'iam-info' if kind == 'iam' else 'metadata'}.zip")
        return made.rename(self.directory / f"{kind}.zip")


def history(s3, bucket, prefix=""):
    """Return all that a client can see of the versions and delete markers of a bucket."""
    found = {"Versions": [], "DeleteMarkers": []}
    for page in s3.get_paginator("list_object_versions").paginate(Bucket=bucket, Prefix=prefix):
        for kind, rows in found.items():
            for row in page.get(kind, []):
                named = {"Bucket": bucket, "Key": row["Key"], "VersionId": row["VersionId"]}
                facts = {"date": row["LastModified"].replace(microsecond=0), "is": row["IsLatest"]}
                rows.append(named | facts | (_content(s3, named) if kind == "Versions" else {}))
    return found


def _content(s3, named):
    answer = s3.get_object(**named)
    names = ("ETag", "LastModified", "ContentType", "CacheControl", "Metadata", "ObjectLock")
    return {
        **{name: value for name, value in answer.items() if name.startswith(names)},
        "body": hashlib.sha256(answer["Body"].read()).hexdigest(),
        "is_encrypted": "ServerSideEncryption" in answer,
        "tags": s3.get_object_tagging(**named)["TagSet"] if answer.get("TagCount") else [],
    }
