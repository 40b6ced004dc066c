"""The README's lines for Django's users, typed in a new copy of the checkout."""

import re
import shlex
import shutil
import subprocess
import sys
from contextlib import ExitStack
from pathlib import Path

import requests

from tests.helpers.nodes.cluster import ROOT, free_base_port
from tests.helpers.server_process import START_SECONDS, ServerProcess, without_settings
from tests.helpers.servers import wait_until

PASSWORD = "a long password"
PARTS = ("manage.py", "CHANGELOG.md", "rs3gw", "cluster", "replication", "templates", "docs")


def lines_of_readme():
    """Return the commands by their last word, with the programs of this Python."""
    section = (ROOT / "README.md").read_text().partition("## As a Django project")[2]
    block = re.search(r"(?s)```sh\n(.*?)```", section)[1]
    lines = [shlex.split(line, comments=True) for line in block.splitlines()]
    programs = Path(sys.executable).parent
    return {words[-1]: [programs / words[0], *words[1:]] for words in lines}


def test_usual_commands_give_an_admin_with_running_tasks(tmp_path):
    clone, port, lines = tmp_path / "clone", free_base_port(1), lines_of_readme()
    clone.mkdir()
    for name in PARTS:
        (shutil.copytree if (ROOT / name).is_dir() else shutil.copy2)(ROOT / name, clone / name)
    env = without_settings() | {"DJANGO_SUPERUSER_PASSWORD": PASSWORD}
    env.pop("DJANGO_SETTINGS_MODULE", None), env.pop("PYTHONPATH", None)
    subprocess.run(lines["migrate"], cwd=clone, env=env, check=True)
    answers = ["--noinput", "--username", "me", "--email", "me@example.com"]
    subprocess.run([*lines["createsuperuser"], *answers], cwd=clone, env=env, check=True)
    assert (clone / "data/secret-key").stat().st_mode & 0o077 == 0

    def has_run_tasks():
        tasks = requests.get(f"{url}/api/tasks", auth=("me", PASSWORD), timeout=60).json()
        return any(task["runs"] for task in tasks)

    with ExitStack() as running:
        url, processes = f"http://127.0.0.1:{port}", {}
        for name, more in (("worker", []), ("beat", []), ("runserver", [str(port)])):
            log = tmp_path / f"{name}.log"
            processes[name] = ServerProcess([*lines[name], *more], env=env, log_file=log, cwd=clone)
            running.callback(processes[name].stop)
        web = processes["runserver"]
        web.wait_for_answer(f"{url}/healthz/ready")
        wait_until(has_run_tasks, seconds=START_SECONDS, what="beat runs tasks")
        assert "There is no cluster port" in web.log() and "password" not in web.log()

        (clone / "rs3gw/server/app.py").touch()

        wait_until(lambda: web.log().count("serving on") == 2, seconds=60, what="the restart")
        web.wait_for_answer(f"{url}/healthz/ready")
        for process in processes.values():
            assert process.poll() is None and "Traceback" not in process.log(), process.log()
