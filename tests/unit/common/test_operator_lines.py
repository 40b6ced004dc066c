"""With JSON logs, a node's notes, warnings and crashes are JSON too."""

import json
import subprocess
import sys

import pytest

from tests.helpers.server_process import without_settings
from tests.helpers.source_files import ROOT

PROGRAM = """
import logging.config, threading, warnings
from django.conf import settings
from rs3gw.common.logs import operator_lines

operator_lines.note("two\\nlines")
assert not settings.configured
logging.config.dictConfig(settings.LOGGING)
operator_lines.log_what_python_prints()
warnings.warn("a warning")
thread = threading.Thread(target=lambda: 1 / 0, name="other")
thread.start()
thread.join()
raise RuntimeError("the end")
"""


@pytest.mark.parametrize("is_in_file", [False, True])
def test_early_notes_warnings_and_crashes_are_json(tmp_path, is_in_file):
    (tmp_path / "env").write_text("RS3GW_LOG_FORMAT=json")
    env = without_settings() | {
        "DJANGO_SETTINGS_MODULE": "rs3gw.settings",
        "RS3GW_DATA_DIR": str(tmp_path),
        "RS3GW_SECRET_KEY": "a secret key of at least 32 bytes",
    }
    env |= {"RS3GW_ENV_FILE": str(tmp_path / "env")} if is_in_file else {"RS3GW_LOG_FORMAT": "json"}
    command = [sys.executable, "-c", PROGRAM, "worker"]
    ended = subprocess.run(command, env=env, cwd=ROOT, capture_output=True, text=True, check=False)

    note, warning, thread, crash = map(json.loads, ended.stderr.splitlines())
    assert note["message"] == "two\nlines" and len(note["time"]) == len(crash["time"])
    assert "a warning" in warning["message"]
    assert "ZeroDivisionError" in thread["exception"]
    assert "the end" in crash["exception"] and ended.returncode == 1
