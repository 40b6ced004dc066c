"""The proxies of `docker/proxies` as people run them: with their own names and addresses."""

import os
import shutil
import subprocess
import tempfile
from pathlib import Path

import requests

from rs3gw.server.devcluster import dev_authority
from tests.clients import loopback
from tests.helpers.programs import program
from tests.helpers.servers import ENDS_WITH_US, free_port, wait_until

FILES = Path(__file__).resolve().parents[3] / "docker" / "proxies"
DOMAIN = "s3.localhost"

# What a machine's own configuration says around the file for rs3gw.
NGINX = """
daemon off;
pid {folder}/pid;
{user}
events {{}}
http {{
    access_log off;
    gzip on;
    client_body_temp_path {folder}/body;
    proxy_temp_path {folder}/proxy;
    fastcgi_temp_path {folder}/fastcgi;
    uwsgi_temp_path {folder}/uwsgi;
    scgi_temp_path {folder}/scgi;
    include {folder}/nginx.conf;
}}
"""
CADDY = """
{{
    admin off
    persist_config off
    default_bind 127.0.0.1
    http_port {http}
    https_port {https}
}}
import {folder}/Caddyfile
"""


class Proxy:
    """One proxy before some nodes; a context manager.

    Attributes:
        url: Where it answers by HTTPS.
        plain_url: Where it answers by HTTP.
        ca: File of the authority to trust.
    """

    def __init__(self, name, nodes):
        loopback.install()
        self.name = name
        self.folder = Path(tempfile.mkdtemp(prefix=f"rs3gw-{name}-"))
        self.http, self.https = free_port(), free_port()
        self.url = f"https://{DOMAIN}:{self.https}"
        self.plain_url = f"http://{DOMAIN}:{self.http}"
        self._nodes = nodes
        self._process = None
        made = dev_authority.make(self.folder)
        self.ca = str(made.ca)
        shutil.copy(made.cert, self.folder / "fullchain.pem")
        shutil.copy(made.key, self.folder / "privkey.pem")
        (self.folder / "all.pem").write_text(made.cert.read_text() + made.key.read_text())

    def read(self, name):
        return (FILES / name).read_text()

    def _copy(self, name):
        """Copy a file of the repository, changed as the page about proxies says."""
        text = self.read(name)
        changes = {
            "s3.example.com": DOMAIN,
            r"s3\.example\.com": DOMAIN.replace(".", r"\."),
            "/etc/ssl/rs3gw": str(self.folder),
            "/var/lib/nginx": str(self.folder),
            "/etc/traefik": str(self.folder),
            "listen 80;": f"listen 127.0.0.1:{self.http};",
            "listen 443 ": f"listen 127.0.0.1:{self.https} ",
            "bind :80": f"bind 127.0.0.1:{self.http}",
            "bind :443": f"bind 127.0.0.1:{self.https}",
            'address: ":80"': f'address: "127.0.0.1:{self.http}"',
            'address: ":443"': f'address: "127.0.0.1:{self.https}"',
        }
        for number, node in enumerate(self._nodes, start=1):
            changes[f"10.0.0.{number}:9000"] = node["s3_url"].removeprefix("http://")
            changes[f"10.0.{number}.1:9000"] = node["s3_url"].removeprefix("http://")
        for old, new in changes.items():
            text = text.replace(old, new)
        assert "10.0." not in text, "the file names a node that the test does not have"
        (self.folder / name).write_text(text)
        return self.folder / name

    def _write(self, name, text):
        user = "user root;" if os.geteuid() == 0 else ""
        filled = text.format(folder=self.folder, user=user, http=self.http, https=self.https)
        (self.folder / name).write_text(filled)
        return self.folder / name

    def _words(self):
        if self.name == "nginx":
            self._copy("nginx.conf")
            return ["-e", "stderr", "-p", self.folder, "-c", self._write("main.conf", NGINX)]
        if self.name == "haproxy":
            return ["-f", self._copy("haproxy.cfg")]
        if self.name == "caddy":
            self._copy("Caddyfile")
            main = self._write("main", CADDY)
            return ["run", "--adapter", "caddyfile", "--config", main]
        self._copy("traefik-rs3gw.yaml").rename(self.folder / "rs3gw.yaml")
        return [f"--configFile={self._copy('traefik.yaml')}"]

    def __enter__(self):
        command = [*ENDS_WITH_US, program(self.name), *self._words()]
        # Caddy keeps its own certificates at home.
        env = os.environ | {"HOME": str(self.folder), "XDG_DATA_HOME": str(self.folder)}
        with (self.folder / "log").open("wb") as log:
            self._process = subprocess.Popen(command, env=env, stdout=log, stderr=log)
        try:
            wait_until(self._answers, seconds=30, what=f"{self.name} answers for a node")
        except AssertionError as error:
            text = (self.folder / "log").read_text(errors="replace")
            self.__exit__()
            raise AssertionError(f"{error}\n{text}") from None
        return self

    def __exit__(self, *_):
        self._process.terminate()
        try:
            self._process.wait(timeout=10)
        except subprocess.TimeoutExpired:
            self._process.kill()
            self._process.wait()
        shutil.rmtree(self.folder, ignore_errors=True)

    def _answers(self):
        assert self._process.poll() is None, "it has ended"
        try:
            answer = requests.get(f"{self.url}/healthz/ready", verify=self.ca, timeout=5)
        except requests.RequestException:
            return False
        return answer.status_code == 200
