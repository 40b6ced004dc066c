"""Files, settings, secrets, databases and nodes referenced in docker/ exist."""

import re
import shutil
import subprocess
import tomllib

import yaml

from rs3gw.common import stopping
from rs3gw.common.environment import env_file
from rs3gw.server import supervisor
from tests.helpers.programs import program
from tests.helpers.setting_names import read_settings
from tests.helpers.source_files import ROOT

DOCKER = ROOT / "docker"
COMPOSE = yaml.safe_load((DOCKER / "compose.yaml").read_text(encoding="utf-8"))
NODES = {name: s for name, s in COMPOSE["services"].items() if s["image"] == "rs3gw"}


def test_docker_files_set_only_known_settings():
    services = COMPOSE["services"].values()
    named = {name for service in services for name in service.get("environment", {})}
    for path in ("env.example", "Dockerfile", "health.py"):
        named |= set(re.findall(r"\bRS3GW_[A-Z0-9_]+", (DOCKER / path).read_text(encoding="utf-8")))

    known = read_settings()
    ours = {name.removesuffix("_FILE") for name in named if name.startswith("RS3GW_")}
    assert ours - known == set()


def test_whatever_stops_a_node_waits_as_long_as_the_node_may_take():
    work_seconds = stopping.REQUESTS_SECONDS_MAX + stopping.TASKS_SECONDS_MAX
    assert work_seconds + 2 * supervisor.EXIT_SECONDS_MAX < stopping.NODE_SECONDS_MAX
    patterns = {
        "docker/systemd/rs3gw-web.service": r"TimeoutStopSec=(.*)",
        "docker/systemd/rs3gw-worker.service": r"TimeoutStopSec=(.*)",
        "docker/compose.yaml": r"stop_grace_period: (.*)s",
        "docker/helm/rs3gw/templates/statefulset.yaml": r"terminationGracePeriodSeconds: (.*)",
        "docs/guide/install.md": r"--stop-timeout (\S+)",
        "docs/guide/upgrading.md": r"docker stop --time (\S+)",
    }
    found = {
        path: set(re.findall(pattern, (ROOT / path).read_text(encoding="utf-8")))
        for path, pattern in patterns.items()
    }
    assert found == {path: {str(stopping.NODE_SECONDS_MAX)} for path in patterns}


def test_env_example_parses_when_uncommented():
    text = (DOCKER / "env.example").read_text(encoding="utf-8")
    assert "RS3GW_CLUSTER_SECRET_FILE" in env_file.parse(text.replace("#RS3GW_", "RS3GW_"))


def test_every_compose_secret_is_generated_without_default(tmp_path):
    shutil.copy(DOCKER / "secrets.sh", tmp_path)
    made = []
    for _ in range(2):
        subprocess.run(["sh", str(tmp_path / "secrets.sh")], check=True, capture_output=True)
        made.append({path.name: path.read_text() for path in (tmp_path / "secrets").iterdir()})

    assert made[0] == made[1]
    assert set(made[0]) == set(COMPOSE["secrets"])
    assert all(secret["file"] == f"./secrets/{name}" for name, secret in COMPOSE["secrets"].items())
    assert all(len(secret) >= 20 for secret in made[0].values())
    assert len(set(made[0].values())) == len(made[0])
    for service in COMPOSE["services"].values():
        secrets = {s if isinstance(s, str) else s["target"] for s in service.get("secrets", [])}
        files = {v for k, v in service.get("environment", {}).items() if k.endswith("_FILE")}
        assert {path.removeprefix("/run/secrets/") for path in files} <= secrets


def test_every_node_has_database_and_prometheus_target():
    databases = re.findall(
        r"CREATE DATABASE (\w+);", (DOCKER / "postgres/databases.sql").read_text()
    )
    scraped = yaml.safe_load((DOCKER / "prometheus/prometheus.yml").read_text())["scrape_configs"]
    targets = [t for part in scraped[0]["static_configs"] for t in part["targets"]]

    assert [name.replace("_", "-") for name in databases] == list(NODES)
    assert targets == [f"{name}:9000" for name in NODES]


def test_build_context_and_mount_paths_exist():
    sent = (DOCKER / "Dockerfile.dockerignore").read_text().splitlines()
    sources = [DOCKER.parent / line[1:] for line in sent if line.startswith("!")]
    mounts = [v for s in COMPOSE["services"].values() for v in s.get("volumes", []) if v[0] == "."]
    sources += [DOCKER / mount.split(":")[0] for mount in mounts]

    assert [path for path in sources if not path.exists()] == []


def test_build_context_includes_all_package_sources():
    project = tomllib.loads((DOCKER.parent / "pyproject.toml").read_text())
    wheel = project["tool"]["hatch"]["build"]["targets"]["wheel"]
    needed = {
        name.strip("/").split("/")[0] for name in [*wheel["include"], *wheel["force-include"]]
    }
    needed |= {project["project"]["readme"], "requirements.txt", "pyproject.toml"}
    sent = (DOCKER / "Dockerfile.dockerignore").read_text().splitlines()

    assert {f"!{name}" for name in needed} <= set(sent)


def test_workflow_is_valid_and_runs_the_projects_own_commands():
    workflow = ROOT / ".github/workflows/ci.yml"
    subprocess.run([program("actionlint"), *workflow.parent.iterdir()], check=True)
    jobs = yaml.safe_load(workflow.read_text())["jobs"]
    assert {"run": ".ci/run"} in jobs["test"]["steps"]
    assert {"run": "make release"} in jobs["release"]["steps"] and jobs["release"][
        "needs"
    ] == "test"


def test_release_saves_each_image_from_the_engine_before_it_builds_the_next():
    """Docker's default builder refuses to write an image to a file."""
    script = (DOCKER / "release.sh").read_text()
    function = re.search(r"^build_images\(\) \{.*?^\}", script, re.DOTALL | re.MULTILINE)[0]
    call = f"run=(echo); version=1.2.3\n{function}\nbuild_images node -x"
    commands = subprocess.check_output(["bash", "-c", call], cwd=ROOT, text=True).splitlines()

    assert len(commands) == 4
    for build, save in zip(commands[::2], commands[1::2], strict=True):
        machine = re.search(r"--platform linux/(\w+) --tag rs3gw:1.2.3-x ", build)[1]
        assert "--load" in build and "--output" not in build
        assert save == f"docker save --output dist/rs3gw-1.2.3-x-image-{machine}.tar rs3gw:1.2.3-x"
