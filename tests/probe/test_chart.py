"""The Helm chart: Helm renders it, and its pods run here as containers of the image."""

import base64
import contextlib
import re
import subprocess
from pathlib import Path

import boto3
import pytest
import requests
import yaml

from rs3gw.version import VERSION
from tests.probe import image
from tests.probe.cluster import free_base_port, wait_until
from tests.programs import program
from tests.setting_names import read_settings

CHART = Path(__file__).resolve().parents[2] / "docker" / "helm" / "rs3gw"
START_SECONDS = 90
EXAMPLES = {
    "defaults": {},
    "one node": {"replicas": 1, "storage": {"className": "fast"}},
    "all": {
        "replicas": 5,
        "existingSecret": "mine",
        "disks": {"count": 2, "className": "large"},
        "buckets": ["photos"],
        "settings": {"RS3GW_OUTBOX_MAX_EVENTS": 20_000_000, "RS3GW_NODE_WEIGHT": 0.5},
        "image": {"repository": "registry.example.com/rs3gw", "pullSecrets": [{"name": "pull"}]},
        "ingress": {"enabled": True, "host": "s3.example.com", "tlsSecret": "tls"},
        "service": {"type": "LoadBalancer", "annotations": {"a": "b"}},
        "affinity": {"nodeAffinity": {}},
        "tolerations": [{"key": "disks"}],
        "nodeSelector": {"disks": "large"},
        "podAnnotations": {"a": "b"},
    },
}


def helm(verb, values, *words):
    return subprocess.run(
        [program("helm"), verb, *words, str(CHART), "--values", "-"],
        input=yaml.safe_dump(values),
        capture_output=True,
        text=True,
        timeout=60,
    )


def render(values, release="store"):
    """Return the objects that an installation makes, by kind and name."""
    done = helm("template", values, release, "--namespace", "data")
    assert done.returncode == 0, done.stderr
    return {(o["kind"], o["metadata"]["name"]): o for o in yaml.safe_load_all(done.stdout) if o}


def pod_of(objects):
    [found] = [o for (kind, _), o in objects.items() if kind == "StatefulSet"]
    return found["spec"]["template"]["spec"]


@pytest.mark.parametrize("values", EXAMPLES.values(), ids=EXAMPLES)
def test_chart_is_valid_and_sets_only_known_settings(values):
    checked = helm("lint", values, "--strict")
    assert checked.returncode == 0, checked.stdout
    objects = render(values)
    pod = pod_of(objects)
    [node] = pod["containers"]
    names = {variable["name"].removesuffix("_FILE") for variable in node["env"]}
    assert names <= read_settings()
    assert ("PodDisruptionBudget", "store-rs3gw") in objects or values["replicas"] == 1
    assert ("Secret", "store-rs3gw") in objects or values["existingSecret"] == "mine"
    assert pod["securityContext"]["runAsNonRoot"]
    assert node["securityContext"]["readOnlyRootFilesystem"]


def test_private_ca_is_mounted_and_changing_it_restarts_pods():
    def annotations(objects):
        return objects["StatefulSet", "store-rs3gw"]["spec"]["template"]["metadata"]["annotations"]

    pem = "-----BEGIN CERTIFICATE-----\nAAAA\n-----END CERTIFICATE-----\n"
    objects = render({"caBundle": pem, "settings": {"SSL_CERT_FILE": "/etc/ssl/all.pem"}})
    pod = pod_of(objects)
    [node] = pod["containers"]
    [path] = [Path(v["value"]) for v in node["env"] if v["name"] == "RS3GW_CA_BUNDLE"]
    [mount] = [m for m in node["volumeMounts"] if m["mountPath"] == str(path.parent)]
    [volume] = [v for v in pod["volumes"] if v["name"] == mount["name"]]
    assert objects["ConfigMap", volume["configMap"]["name"]]["data"] == {path.name: pem}
    assert annotations(objects) != annotations(render({"caBundle": pem * 2}))


def test_chart_mounts_a_volume_at_each_body_directory():
    objects = render(EXAMPLES["all"])
    [node] = pod_of(objects)["containers"]
    [paths] = [one["value"] for one in node["env"] if one["name"] == "RS3GW_BODY_DIRS"]
    mounts = {mount["mountPath"]: mount["name"] for mount in node["volumeMounts"]}
    [spec] = [one["spec"] for (kind, _), one in objects.items() if kind == "StatefulSet"]
    claims = {one["metadata"]["name"]: one["spec"] for one in spec["volumeClaimTemplates"]}
    assert [claims[mounts[path]]["storageClassName"] for path in paths.split(",")] == ["large"] * 2


def test_chart_passes_settings_unchanged():
    [node] = pod_of(render(EXAMPLES["all"]))["containers"]
    found = {variable["name"]: variable.get("value") for variable in node["env"]}
    assert found["RS3GW_OUTBOX_MAX_EVENTS"] == "20000000"
    assert found["RS3GW_NODE_WEIGHT"] == "0.5"
    assert len(found["RS3GW_CLUSTER_SEED_NODES"].split(",")) == 3


@pytest.mark.parametrize(
    ("values", "named"),
    [
        ({"replica": 3}, "replica"),
        ({"replicas": 0}, "replicas"),
        ({"buckets": ["My Photos"]}, "buckets"),
        ({"ingress": {"enabled": True}}, "host"),
    ],
)
def test_invalid_chart_values_are_refused(values, named):
    done = helm("template", values, "store")
    assert done.returncode != 0
    assert named in done.stderr


def test_chart_version_matches_release():
    chart = yaml.safe_load((CHART / "Chart.yaml").read_text())
    assert chart["version"] == chart["appVersion"] == VERSION


class Pods:
    """The pods of a StatefulSet, each with a volume and ports of its own on this machine."""

    def __init__(self, objects, folder):
        self._objects, self._folder = objects, folder
        [(_, self.name)] = [key for key in objects if key[0] == "StatefulSet"]
        self.replicas = objects["StatefulSet", self.name]["spec"]["replicas"]
        self._base = free_base_port(self.replicas)
        self._secrets = folder / "secrets"
        self._secrets.mkdir()
        for key, value in objects["Secret", self.name]["data"].items():
            (self._secrets / key).write_bytes(base64.b64decode(value))

    def secret(self, key):
        return (self._secrets / key).read_text()

    def url(self, number):
        return f"http://127.0.0.1:{self._base + 10 * number}"

    def _address(self, number):
        return f"127.0.0.1:{self._base + 10 * number + 1}"

    def _environment(self, number):
        """Return what the pod's process finds: names of pods are addresses of this machine here."""
        found = {}
        for variable in pod_of(self._objects)["containers"][0]["env"]:
            value = variable.get("value", f"{self.name}-{number}")
            value = re.sub(r"\$\((\w+)\)", lambda match: found[match[1]], value)
            found[variable["name"]] = re.sub(
                rf"{self.name}-(\d)\.{self.name}-nodes\.data\.svc:9001",
                lambda match: self._address(int(match[1])),
                value,
            )
        return found | {
            "RS3GW_BIND_ADDR": self.url(number).removeprefix("http://"),
            "RS3GW_CLUSTER_BIND_ADDR": self._address(number),
        }

    def start(self, number):
        pod = pod_of(self._objects)
        [node] = pod["containers"]
        volume = self._folder / f"data-{number}"
        volume.mkdir(exist_ok=True)
        [mount] = [m["mountPath"] for m in node["volumeMounts"] if m["name"] == "secrets"]
        return image.start(
            volume,
            self._folder / f"log-{number}",
            node["args"],
            {mount: self._secrets},
            **self._environment(number),
        )

    def answers(self, number, probe):
        """Return whether a pod answers one of its probes."""
        path = pod_of(self._objects)["containers"][0][probe]["httpGet"]["path"]
        return requests.get(self.url(number) + path, timeout=10).ok

    def s3(self, number):
        return boto3.client(
            "s3",
            endpoint_url=self.url(number),
            region_name="us-east-1",
            aws_access_key_id=self.secret("access-key"),
            aws_secret_access_key=self.secret("secret-key"),
        )


def test_pods_form_region_and_survive_rolling_upgrade(tmp_path):
    pods = Pods(render({"buckets": ["photos"], "settings": {"RS3GW_DRAIN_SECONDS": 1}}), tmp_path)
    numbers = range(pods.replicas)
    running = [pods.start(number) for number in numbers]
    try:
        for number in numbers:
            for probe in ("startupProbe", "livenessProbe", "readinessProbe"):
                what = f"{probe} of pod {number}"
                wait_until(lambda n=number, p=probe: pods.answers(n, p), START_SECONDS, what)
        wait_until(lambda: pods.s3(0).list_buckets()["Buckets"], START_SECONDS, "the bucket")
        pods.s3(0).put_object(Bucket="photos", Key="a", Body=b"x" * 100_000)

        assert image.stop(running[2]) == 0
        pods.s3(1).put_object(Bucket="photos", Key="b", Body=b"meanwhile")
        running[2] = pods.start(2)
        wait_until(lambda: pods.answers(2, "readinessProbe"), START_SECONDS, "the pod is ready")
        for key in "ab":
            assert pods.s3(2).get_object(Bucket="photos", Key=key)["Body"].read()
    finally:
        for process in running:
            with contextlib.suppress(ProcessLookupError):
                process.kill()
            process.wait()
