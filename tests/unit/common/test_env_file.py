"""Settings and secrets in files are read as typed, whichever editor saved them."""

import os
import subprocess
import sys
from pathlib import Path

import pytest

from rs3gw.backup import backup_encryption
from rs3gw.common.environment import env, env_file
from rs3gw.common.management_command import read_secret

ROOT = Path(__file__).resolve().parents[3]
SECRET = "pa$$word #1 'x' and 32 bytes or more"
SAVED = {
    "linux": SECRET.encode() + b"\n",
    "notepad": b"\xef\xbb\xbf" + SECRET.encode() + b"\r\n",
    "notepad-unicode": SECRET.encode("utf-16") + "\r\n".encode("utf-16")[2:],
}


@pytest.mark.parametrize(
    ("line", "value"),
    [
        ("A=pa$$word", "pa$$word"),
        ("A=pa#word", "pa#word"),
        ("A=pa\"ss'word", "pa\"ss'word"),
        ("A=two words", "two words"),
        ("A=C:\\disk\\data", "C:\\disk\\data"),
        ("A=a=b&c;d", "a=b&c;d"),
        ("A='x # `y` ${z} \\$'", "x # `y` ${z} \\$"),
        ('A=" blanks "', " blanks "),
        ("export A=b", "b"),
        (" A = b ", "b"),
        ("A=", ""),
    ],
)
def test_env_file_line_is_parsed_verbatim(line, value):
    assert env_file.parse(f"# comment\n\n{line}\nB=1") == {"A": value, "B": "1"}


@pytest.mark.parametrize(
    ("line", "advice"),
    [
        ("A b", "not NAME=value"),
        ("A=b # why", "a comment goes on a line of its own"),
        ("A= # why", "a comment goes on a line of its own"),
        ("A=$(cat /secret)", "single quotes"),
        ("A=pa\\$word", "single quotes"),
        ('A="first', "A_FILE"),
    ],
)
def test_ambiguous_env_file_line_is_refused(line, advice):
    with pytest.raises(ValueError, match="line 2") as refused:
        env_file.parse(f"B=1\n{line}\n")
    assert advice in str(refused.value)


def test_environment_takes_precedence_over_file():
    environment = {"A": "set", "B_FILE": "/b", "C": ""}
    env_file.add({"A_FILE": "/a", "B": "b", "C": "c", "D": "d"}, environment)
    assert environment == {"A": "set", "B_FILE": "/b", "C": "", "D": "d"}


@pytest.mark.parametrize("editor", SAVED)
def test_secret_is_same_regardless_of_editor_encoding(editor, tmp_path, monkeypatch):
    file = tmp_path / "secret"
    file.write_bytes(SAVED[editor])
    monkeypatch.setenv("RS3GW_TRIED_FILE", str(file))
    assert env.envsecret("RS3GW_TRIED") == SECRET
    assert read_secret(str(file)) == SECRET
    assert backup_encryption.read_key(str(file), "").secret == SECRET


def test_backup_whose_key_had_byte_order_mark_still_decrypts(tmp_path):
    """Releases before 0.2 took the mark for a part of the key."""
    file = tmp_path / "key"
    file.write_bytes(SAVED["notepad"])
    former = backup_encryption.BackupKey("\ufeff" + SECRET, is_passphrase=False)
    for key in (former, backup_encryption.read_key(str(file), "")):
        stored = b"".join(backup_encryption.seal([b"one", b"two"], key))
        head, rest = stored[: backup_encryption.HEAD_BYTES], stored[backup_encryption.HEAD_BYTES :]
        opened = backup_encryption.unseal(head, [rest], backup_encryption.read_key(str(file), ""))
        assert b"".join(opened) == b"onetwo"


def run(folder, *words, **variables):
    kept = {name: text for name, text in os.environ.items() if not name.startswith("RS3GW_")}
    return subprocess.run(
        [sys.executable, str(ROOT / "manage.py"), *words],
        env=kept | {"RS3GW_DATA_DIR": str(folder / "data")} | variables,
        cwd=folder,
        capture_output=True,
        text=True,
        timeout=60,
        check=False,
    )


def test_commands_read_env_file(tmp_path):
    (tmp_path / "rs3gw.env").write_bytes(
        b"\xef\xbb\xbfRS3GW_OIDC_NAME=pa$$word\r\nRS3GW_REGION=eu-west-1\r\n"
        b"RS3GW_SECRET_KEY=0123456789abcdef0123456789abcdef\r\n"
    )
    show = "from django.conf import settings as s; print(s.RS3GW_OIDC_NAME, s.RS3GW_REGION)"
    shown = run(tmp_path, "shell", "-c", show, RS3GW_ENV_FILE="rs3gw.env", RS3GW_REGION="us-east-1")
    assert shown.stdout.splitlines()[-1] == "pa$$word us-east-1", shown.stderr


def test_malformed_env_file_stops_startup_with_one_line_error(tmp_path):
    (tmp_path / "rs3gw.env").write_text("RS3GW_REGION=eu-west-1\nhello\n")
    refused = run(tmp_path, "check", RS3GW_ENV_FILE="rs3gw.env")
    assert refused.returncode == 1
    assert refused.stderr.splitlines() == [
        "rs3gw: RS3GW_ENV_FILE='rs3gw.env' cannot be used: "
        "line 2 is not NAME=value; a comment begins with #"
    ]
