"""aws-cli, rclone and s3cmd, set up to download the folder `up` from a node."""

import os
import shutil
import subprocess
import sys
from pathlib import Path

COMMAND_SECONDS = 120


def _program(name):
    """Return a program's path: beside this Python, or installed on the machine."""
    beside = Path(sys.executable).parent / name
    found = str(beside) if beside.exists() else shutil.which(name)
    assert found, f"{name} is not installed: run `make setup apt`"
    return found


def _run(command, env=None):
    done = subprocess.run(
        command,
        env=os.environ | (env or {}),
        stdin=subprocess.DEVNULL,
        capture_output=True,
        text=True,
        timeout=COMMAND_SECONDS,
        check=False,
    )
    assert done.returncode == 0, f"{command} failed:\n{done.stdout}\n{done.stderr}"
    return done.stdout


class AwsCli:
    """aws-cli."""

    def __init__(self, node, report, directory):
        config = directory / "aws-config"
        config.write_text("[default]\ns3 =\n  addressing_style = path\n")
        self._command = [_program("aws"), "--endpoint-url", node["s3_url"], "s3"]
        self._env = {
            "AWS_ACCESS_KEY_ID": report["access_key"],
            "AWS_SECRET_ACCESS_KEY": report["secret_key"],
            "AWS_DEFAULT_REGION": node["region"],
            "AWS_CONFIG_FILE": str(config),
            "AWS_EC2_METADATA_DISABLED": "true",
            "AWS_PAGER": "",
        }

    def _aws(self, *words):
        return _run([*self._command, *words], self._env)

    def download(self, bucket, directory):
        self._aws("cp", "--recursive", "--no-progress", f"s3://{bucket}/up", str(directory))


class Rclone:
    """rclone."""

    def __init__(self, node, report, directory):
        config = directory / "rclone.conf"
        config.write_text(
            "[node]\ntype = s3\nprovider = Other\nforce_path_style = true\n"
            f"access_key_id = {report['access_key']}\n"
            f"secret_access_key = {report['secret_key']}\n"
            f"endpoint = {node['s3_url']}\nregion = {node['region']}\n"
        )
        self._command = [_program("rclone"), "--config", str(config), "--retries", "1"]

    def _rclone(self, *words):
        return _run([*self._command, *words])

    def download(self, bucket, directory):
        self._rclone("copy", f"node:{bucket}/up", str(directory))


class S3cmd:
    """s3cmd."""

    def __init__(self, node, report, directory):
        host = node["s3_url"].removeprefix("http://")
        config = directory / "s3cfg"
        config.write_text(
            "[default]\nuse_https = False\nmultipart_chunk_size_mb = 8\nprogress_meter = False\n"
            f"access_key = {report['access_key']}\nsecret_key = {report['secret_key']}\n"
            f"host_base = {host}\nhost_bucket = {host}\nbucket_location = {node['region']}\n"
        )
        self._command = [_program("s3cmd"), "-c", str(config), "--no-progress"]

    def _s3cmd(self, *words):
        return _run([*self._command, *words])

    def download(self, bucket, directory):
        self._s3cmd("sync", f"s3://{bucket}/up/", f"{directory}/")
