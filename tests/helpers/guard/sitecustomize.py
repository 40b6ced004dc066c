"""Keeps a run of the tests on this machine: nothing connects, sends or looks a name up elsewhere.

Python imports a module of this name at its start. `PYTHONPATH` names this folder, so every Python
process that a test starts has the guard as well. It refuses a call before anything is sent, and
writes it down for the run, which fails the test even if the product took it for a dead network.

In a network namespace that the run has made nothing is refused: no way leads out of it.
"""

import os
import sys
from pathlib import Path

# The environment of a guarded run: the network namespace that it began in, and the file where
# refused calls are written down.
NAMESPACE, REFUSED = "TESTS_NETWORK_NAMESPACE", "TESTS_REFUSED_CALLS"
# Set where `quick_passwords.py` applies too: a process can have only one module of this name.
QUICK_PASSWORDS = "TESTS_QUICK_PASSWORDS"
ROOT = Path(__file__).resolve().parents[3]
INTERNET_FAMILIES = frozenset({2, 10})


def is_outside(host, local_names=()):
    """Return whether a host name or address leads away from this machine.

    Args:
        host: As text; "" stands for all addresses of this machine.
        local_names: Names that are known without asking a server.
    """
    import ipaddress

    if host in {"", "localhost", *local_names}:
        return False
    try:
        address = ipaddress.ip_address(host.partition("%")[0])
    except ValueError:
        return True
    address = getattr(address, "ipv4_mapped", None) or address
    # Whoever connects to 0.0.0.0 reaches loopback.
    return not (address.is_loopback or address.is_unspecified)


def names_in(hosts):
    """Return the names in the text of a hosts file."""
    lines = (line.partition("#")[0].split() for line in hosts.splitlines())
    return frozenset(name for words in lines for name in words[1:])


def host_of(event, arguments):
    """Return the host of an audited call as text, None when the call is about none."""
    if event in {"socket.connect", "socket.sendto", "socket.sendmsg"}:
        sock, target = arguments
        if sock.family not in INTERNET_FAMILIES or not target:
            return None
        host = target[0]
    elif event in {"socket.getaddrinfo", "socket.gethostbyname", "socket.gethostbyaddr"}:
        host = arguments[0]
    elif event == "socket.getnameinfo":
        host = arguments[0][0]
    else:
        return None
    return host.decode("latin-1") if isinstance(host, bytes) else str(host or "")


def namespace():
    """Return the network namespace of the calling thread."""
    return os.readlink("/proc/thread-self/ns/net")  # noqa: PTH115  (it is no path)


def _place():
    """Return the innermost line of the project that led to a call."""
    frame = sys._getframe(1)
    while frame is not None:
        name = frame.f_code.co_filename
        if name.startswith(f"{ROOT}{os.sep}") and "site-packages" not in name and name != __file__:
            return f"{name[len(str(ROOT)) + 1 :]}:{frame.f_lineno}"
        frame = frame.f_back
    return "a library"


class LeavesThisMachine(OSError):
    """A call was refused; the product sees a network that is down."""


class Guard:
    """An audit hook that refuses calls to other machines.

    Args:
        home: The network namespace that the run began in.
        refused: The file where refused calls are written down.
    """

    def __init__(self, home, refused):
        self._home, self._refused = home, refused
        hosts = Path("/etc/hosts")
        self._names = names_in(hosts.read_text(errors="replace")) if hosts.exists() else ()

    def __call__(self, event, arguments):
        """Look at an audited call.

        Raises:
            LeavesThisMachine: It leads to another machine.
        """
        host = host_of(event, arguments)
        if host is None or not is_outside(host, self._names) or namespace() != self._home:
            return
        program = " ".join(getattr(sys, "argv", ())[:3])
        said = f"{event} {host!r} from {_place()} in process {os.getpid()} ({program})"
        # Without O_CREAT: the file is gone when the run is over.
        descriptor = os.open(self._refused, os.O_WRONLY | os.O_APPEND)
        os.write(descriptor, " ".join(said.split()).encode() + b"\n")
        os.close(descriptor)
        raise LeavesThisMachine(f"tests stay on this machine: {said}")


def guard_this_process():
    """Refuse from now on, for as long as the process lives, what the environment says."""
    guard = Guard(os.environ[NAMESPACE], os.environ[REFUSED])

    # Python calls it for every `id()`, `open()` and import too, so it must be cheap.
    def hook(event, arguments):
        if "socket." in event:
            guard(event, arguments)

    sys.addaudithook(hook)


if NAMESPACE in os.environ:
    guard_this_process()
if QUICK_PASSWORDS in os.environ:
    exec(Path(__file__).with_name("quick_passwords.py").read_bytes(), {"__name__": __name__})
