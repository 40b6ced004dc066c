"""The Helm chart: Helm renders it, and its pods run here as containers of the image."""

import re
import shlex
import subprocess
from pathlib import Path

import pytest
import yaml

from rs3gw.version import VERSION
from tests.helpers.programs import program
from tests.helpers.setting_names import read_settings
from tests.real_nodes.installations.debian import s3_curl
from tests.real_nodes.installations.secrets_api import secrets_api

CHART = Path(__file__).resolve().parents[3] / "docker" / "helm" / "rs3gw"
EXAMPLES = {
    "defaults": {},
    "one node": {"replicas": 1, "storage": {"className": "fast"}},
    "all": {
        "replicas": 5,
        "existingSecret": "mine",
        "disks": {"count": 2, "className": "large"},
        "protection": {"disks": 2, "nodes": 0, "copiesOnly": True},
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


def test_admin_takes_forms_through_the_ingress_without_sticky_sessions():
    objects = render(EXAMPLES["all"])
    [node] = pod_of(objects)["containers"]
    assert {"name": "RS3GW_CSRF_TRUSTED_ORIGINS", "value": "https://s3.example.com"} in node["env"]
    assert "sessionAffinity" not in objects["Service", "store-rs3gw"]["spec"]


def test_ingress_nginx_gets_the_limits_of_the_file_for_nginx():
    proxies = CHART.parents[1] / "proxies"
    found = render(EXAMPLES["all"])["Ingress", "store-rs3gw"]["metadata"]["annotations"]
    found = {name.rpartition("/")[2]: value for name, value in found.items()}
    found |= yaml.safe_load((proxies / "ingress-nginx.yaml").read_text())["controller"]["config"]
    lines = {line.strip() for line in (proxies / "nginx.conf").read_text().splitlines()}
    assert found["ignore-invalid-headers"] == "false"
    assert lines >= {
        f"large_client_header_buffers {found['large-client-header-buffers']};",
        f"proxy_buffer_size {found['proxy-buffer-size']};",
        f"proxy_request_buffering {found['proxy-request-buffering']};",
        f"proxy_read_timeout {int(found['proxy-read-timeout']) // 60}m;",
    }


def test_ingress_takes_large_uploads_and_buckets_in_host_names():
    own = {"nginx.ingress.kubernetes.io/proxy-read-timeout": "7"}
    values = {
        "ingress": {"enabled": True, "host": "s3.example.com", "annotations": own},
        "settings": {"RS3GW_S3_DOMAIN": "s3.example.com"},
    }
    ingress = render(values)["Ingress", "store-rs3gw"]
    expected = own | {"nginx.ingress.kubernetes.io/proxy-body-size": "0"}
    assert ingress["metadata"]["annotations"].items() >= expected.items()
    hosts = [rule["host"] for rule in ingress["spec"]["rules"]]
    assert hosts == ["s3.example.com", "*.s3.example.com"]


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
    assert ("Job", "store-rs3gw-secret") in objects or values["existingSecret"] == "mine"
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
    protection = [found[f"RS3GW_INIT_PROTECTION_{n}"] for n in ("DISKS", "NODES", "COPIES_ONLY")]
    assert protection == ["2", "0", "true"]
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


def test_chart_renders_no_secret_and_its_job_draws_one_only_once():
    objects = render({})
    assert objects == render({}) and all(kind != "Secret" for kind, _ in objects)
    with secrets_api() as api:
        api.run_job(objects)
        first = dict(api.secrets["store-rs3gw"]["stringData"])
        api.run_job(objects)
    assert api.secrets["store-rs3gw"]["stringData"] == first
    files = (one.get("value", "") for one in pod_of(objects)["containers"][0]["env"])
    assert {Path(one).name for one in files if one.startswith("/run/secrets/")} == set(first)


def test_secret_that_an_earlier_chart_has_rendered_is_kept_from_pruning():
    with secrets_api() as api:
        api.secrets["store-rs3gw"] = secret = {"metadata": {}, "data": {"cluster-secret": "b2xk"}}
        api.run_job(render({}))
    assert secret["data"] == {"cluster-secret": "b2xk"} and "stringData" not in secret
    assert "Prune=false" in secret["metadata"]["annotations"]["argocd.argoproj.io/sync-options"]


def test_chart_version_matches_release():
    chart = yaml.safe_load((CHART / "Chart.yaml").read_text())
    assert chart["version"] == chart["appVersion"] == VERSION


class Pods:
    """The pods of a StatefulSet as containers, with the names that Kubernetes would give them."""

    def __init__(self, objects, host):
        self._host, self._pod = host, pod_of(objects)
        [self._node] = self._pod["containers"]
        [(_, self._name)] = [key for key in objects if key[0] == "StatefulSet"]
        self.numbers = range(objects["StatefulSet", self._name]["spec"]["replicas"])
        with secrets_api() as api:
            api.run_job(objects)
        secrets = api.secrets[self._name]["stringData"]
        for key, value in secrets.items():
            host.write(f"/root/secrets/{key}", value)
        self.curl = s3_curl(secrets["access-key"], secrets["secret-key"])
        host.run("docker network create pods")

    def url(self, number):
        return f"http://127.0.0.1:{9000 + number}"

    def _environment(self, number):
        found = {}
        for variable in self._node["env"]:
            value = variable.get("value", f"{self._name}-{number}")
            found[variable["name"]] = re.sub(r"\$\((\w+)\)", lambda match: found[match[1]], value)
        return found

    def start(self, number):
        mounts = {mount["name"]: mount["mountPath"] for mount in self._node["volumeMounts"]}
        words = [f"--name=pod-{number}", f"--publish={9000 + number}:9000", "--network=pods"]
        words += [f"--network-alias={self._name}-{number}.{self._name}-nodes.data.svc"]
        words += [f"--volume=/root/secrets:{mounts['secrets']}:ro"]
        words += [f"--volume=data-{number}:{mounts['data']}", "--read-only", "--cap-drop=all"]
        words += [f"--env={name}={value}" for name, value in self._environment(number).items()]
        self._host.run(f"docker run --detach {shlex.join([*words, 'rs3gw', *self._node['args']])}")

    def wait_for(self, number, probe):
        url = self.url(number) + self._node[probe]["httpGet"]["path"]
        self._host.wait_for(f"curl -fsS {url} || ! docker logs --tail 20 pod-{number}")


@pytest.mark.timeout(1800)
def test_pods_form_region_and_survive_rolling_upgrade(host):
    pods = Pods(render({"buckets": ["photos"], "settings": {"RS3GW_DRAIN_SECONDS": 1}}), host)
    for number in pods.numbers:
        pods.start(number)
    for number in pods.numbers:
        for probe in ("startupProbe", "livenessProbe", "readinessProbe"):
            pods.wait_for(number, probe)
    host.wait_for(f"{pods.curl} {pods.url(0)}/photos")
    host.run(f"{pods.curl} -T requirements.txt {pods.url(0)}/photos/")

    assert host.run("docker stop --time 120 pod-2 > /dev/null; docker wait pod-2") == "0"
    host.run(f"docker rm pod-2; {pods.curl} -T README.md {pods.url(1)}/photos/")
    pods.start(2)
    pods.wait_for(2, "readinessProbe")
    for name in ("requirements.txt", "README.md"):
        host.run(f"{pods.curl} {pods.url(2)}/photos/{name} | cmp {name}")
