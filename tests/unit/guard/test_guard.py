"""What counts as leaving this machine, and that the right test fails for it.

Nothing here connects or looks a name up outside: addresses are text, and so is an audit event.
"""

import os
import subprocess
import sys

import pytest

from tests.helpers.guard import sitecustomize as guard

REAL_CALLS = """
import socket, sys
from tests.helpers.guard.sitecustomize import host_of
seen = []
sys.addaudithook(lambda event, arguments: seen.append(host_of(event, arguments)))
with socket.socket() as stream, socket.socket(type=socket.SOCK_DGRAM) as datagrams:
    stream.connect_ex(("127.0.0.1", 9))
    datagrams.sendto(b"x", ("127.0.0.2", 9))
    datagrams.sendmsg([b"x"], [], 0, ("127.0.0.3", 9))
socket.getaddrinfo(b"127.0.0.4", 9)
socket.gethostbyname("127.0.0.5")
socket.getnameinfo(("127.0.0.6", 9), socket.NI_NUMERICHOST)
one, other = socket.socketpair()
print(*filter(None, seen))
"""

TESTS = """
import subprocess, sys, threading

WORDS = "socket.getaddrinfo", "elsewhere.example", 443, 0, 0, 0

def ask():
    try:
        sys.audit(*WORDS)
    except OSError:
        pass

def test_nothing():
    sys.audit("socket.getaddrinfo", "localhost", 443, 0, 0, 0)

def test_caught():
    ask()

def test_thread():
    thread = threading.Thread(target=ask)
    thread.start()
    thread.join()

def test_process():
    words = [sys.executable, "-c", f"import sys; sys.audit(*{WORDS})"]
    assert subprocess.run(words, stderr=subprocess.PIPE).returncode == 1

def test_nothing_again():
    pass
"""


@pytest.mark.parametrize(
    ("host", "expected"),
    [
        ("", False),
        ("localhost", False),
        ("own-name", False),
        ("127.0.0.1", False),
        ("127.9.9.9", False),
        ("::1", False),
        ("::ffff:127.0.0.1", False),
        ("0.0.0.0", False),
        ("10.0.0.5", True),
        ("203.0.113.5", True),
        ("169.254.169.254", True),
        ("255.255.255.255", True),
        ("fe80::1%eth0", True),
        ("::ffff:10.0.0.5", True),
        ("elsewhere.example", True),
        ("below.localhost", True),
    ],
)
def test_is_outside_detects_non_local_hosts(host, expected):
    assert guard.is_outside(host, {"own-name"}) is expected


def test_hosts_file_names_are_parsed():
    text = "127.0.0.1 localhost\n# 10.0.0.1 old\n127.0.1.1\tvm vm.lan # this one\n\n"
    assert guard.names_in(text) == {"localhost", "vm", "vm.lan"}


def test_guard_sees_host_of_every_kind_of_socket_call():
    words = [sys.executable, "-c", REAL_CALLS]
    done = subprocess.run(words, capture_output=True, text=True, check=True, cwd=guard.ROOT)
    assert done.stdout.split() == [f"127.0.0.{number}" for number in range(1, 7)]


def test_blocked_call_fails_its_test_and_is_reported(tmp_path):
    (tmp_path / "test_it.py").write_text(TESTS)
    ours = {guard.NAMESPACE, guard.REFUSED, "PYTHONPATH"}
    words = ["-m", "pytest", "-q", "-c", os.devnull, "-p", "no:django", "-p", "no:cacheprovider"]
    done = subprocess.run(
        [sys.executable, *words, "-p", "tests.helpers.guard.plugin", str(tmp_path / "test_it.py")],
        env={name: text for name, text in os.environ.items() if name not in ours},
        cwd=guard.ROOT,
        capture_output=True,
        text=True,
        check=False,
    )
    failed = [line for line in done.stdout.splitlines() if line.startswith("FAILED")]
    assert [line.partition("::")[2].split()[0] for line in failed] == [
        "test_caught",
        "test_thread",
        "test_process",
    ], done.stdout
    assert done.stdout.count("socket.getaddrinfo 'elsewhere.example'") >= 3
