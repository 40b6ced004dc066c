"""A real Vault in its development mode, set up with the commands of the manual."""

import json
import os
import re
import signal
import subprocess
from contextlib import contextmanager
from pathlib import Path

import requests

from tests.helpers.nodes.cluster import ROOT, free_base_port
from tests.helpers.programs import program
from tests.helpers.servers import ENDS_WITH_US, _Server, wait_until

ROOT_TOKEN = "root-token-of-the-test"
MANUAL = ROOT / "docs/reference/vault.md"
# Libraries in Vault would look for a desktop's keyring, and for the cloud that they run in.
ALONE = {
    "DBUS_SESSION_BUS_ADDRESS": "disabled:",
    "SNOWFLAKE_DISABLE_PLATFORM_DETECTION": "true",
    "AWS_EC2_METADATA_DISABLED": "true",
    **dict.fromkeys(("HTTP_PROXY", "HTTPS_PROXY"), "http://127.0.0.1:9"),
}


class VaultServer(_Server):
    """It has a private authority, the key `payroll`, and the AppRole of `settings`."""

    def __enter__(self):
        # It takes the next port too.
        self.port = free_base_port(1)
        self.url, self.ca = f"https://127.0.0.1:{self.port}", str(self.directory / "vault-ca.pem")
        path = f"{Path(program('vault')).parent}:{os.defpath}"
        env = ALONE | {"HOME": str(self.directory), "PATH": path}
        words = f"-dev-listen-address=127.0.0.1:{self.port} -dev-root-token-id={ROOT_TOKEN}"
        words += f" -dev-tls -dev-tls-cert-dir={self.directory} -dev-no-store-token"
        pairs = [f"{name}={value}" for name, value in env.items()]
        self._launch([*ENDS_WITH_US, "env", "-i", *pairs, "vault", "server", *words.split()])
        wait_until(self._unseal_key, seconds=60, what="Vault is unsealed")
        script = re.search(r"```sh\n(vault secrets.*?)```", MANUAL.read_text(), re.DOTALL)[1]
        env |= {"VAULT_ADDR": self.url, "VAULT_TOKEN": ROOT_TOKEN, "VAULT_CACERT": self.ca}
        subprocess.check_output(["bash", "-ec", script], cwd=self.directory, env=env, timeout=120)
        audit = {"file_path": str(self.directory / "audit")}
        self.call("sys/audit/file", type="file", options=audit)
        self.settings = {
            "RS3GW_VAULT_ADDR": self.url,
            "RS3GW_CA_BUNDLE": self.ca,
            "RS3GW_VAULT_ROLE_ID": (self.directory / "role-id").read_text(),
            "RS3GW_VAULT_SECRET_ID": (self.directory / "secret-id").read_text(),
        }
        return self

    def __exit__(self, *_):
        self.stop()

    def _unseal_key(self):
        return re.findall(r"Unseal Key: (\S+)\n", (self.directory / "log").read_text())

    def call(self, path, method="POST", /, **body):
        headers = {"X-Vault-Token": ROOT_TOKEN}
        url = f"{self.url}/v1/{path}"
        done = requests.request(method, url, json=body, headers=headers, verify=self.ca, timeout=30)
        assert done.ok, done.text
        return done.json() if done.content else None

    def received(self):
        """Return the requests in its audit log."""
        lines = map(json.loads, (self.directory / "audit").read_text().split("\n")[:-1])
        return [one["request"] for one in lines if one["type"] == "request"]

    def count(self, path):
        return sum(one.get("path") == path for one in self.received())

    def add_key(self, name):
        self.call(f"transit/keys/{name}")
        policy = self.call("sys/policies/acl/rs3gw", "GET")["data"]["policy"]
        added = [line.replace("payroll", name) for line in policy.split("\n") if "payroll" in line]
        self.call("sys/policies/acl/rs3gw", policy="\n".join([policy, *added]))

    @contextmanager
    def rate_limited(self, path):
        self.call("sys/quotas/config", enable_rate_limit_response_headers=True)
        self.call("sys/quotas/rate-limit/test", path=path, rate=1, interval="1h")
        try:
            yield
        finally:
            self.call("sys/quotas/rate-limit/test", "DELETE")

    @contextmanager
    def sealed(self):
        self.call("sys/seal")
        try:
            yield
        finally:
            self.call("sys/unseal", key=self._unseal_key()[0])

    @contextmanager
    def frozen(self):
        self._process.send_signal(signal.SIGSTOP)
        try:
            yield
        finally:
            self._process.send_signal(signal.SIGCONT)

    @contextmanager
    def revoked(self):
        policy = self.call("sys/policies/acl/rs3gw", "GET")["data"]["policy"]
        self.call("sys/policies/acl/rs3gw", policy=policy.replace("payroll", "other"))
        try:
            yield
        finally:
            self.call("sys/policies/acl/rs3gw", policy=policy)
