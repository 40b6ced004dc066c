"""Gives a life its own mounts, network and processes. They all end with it."""

import ctypes
import fcntl
import os
import signal
import socket
import struct
from pathlib import Path

# Every life has the same paths, which no other process sees.
HOME = Path("/run/life")
READ_ONLY, REMOUNT, BIND = 1, 32, 4096
_ALL_PRIVATE, _DETACH = 0x44000, 2
_NEW_MOUNTS, _NEW_USER, _NEW_PIDS, _NEW_NETWORK = 0x20000, 0x10000000, 0x20000000, 0x40000000
_SET_INTERFACE_FLAGS, _UP, _SET_PARENT_DEATH_SIGNAL = 0x8914, 1, 1
_libc = ctypes.CDLL(None, use_errno=True)


def _check(result, what):
    if result:
        raise OSError(ctypes.get_errno(), f"{what}: {os.strerror(ctypes.get_errno())}")


def mount(source, target, kind="", flags=0, options=""):
    words = map(os.fsencode, (source, target, kind))
    _check(_libc.mount(*words, ctypes.c_ulong(flags), options.encode()), f"mount {target}")


def unmount(target):
    _check(_libc.umount2(os.fsencode(target), _DETACH), f"unmount {target}")


def enter():
    """Continue as the first process of new namespaces. The caller waits for it, and exits."""
    user, group = os.geteuid(), os.getegid()
    flags = _NEW_MOUNTS | _NEW_PIDS | _NEW_NETWORK | (_NEW_USER if user else 0)
    _check(_libc.unshare(flags), "A life needs root or user namespaces")
    if user:
        Path("/proc/self/setgroups").write_text("deny")
        Path("/proc/self/uid_map").write_text(f"0 {user} 1")
        Path("/proc/self/gid_map").write_text(f"0 {group} 1")
    _libc.prctl(_SET_PARENT_DEATH_SIGNAL, signal.SIGKILL)
    if child := os.fork():
        os.waitpid(child, 0)
        os._exit(0)
    _libc.prctl(_SET_PARENT_DEATH_SIGNAL, signal.SIGKILL)
    mount("none", "/", flags=_ALL_PRIVATE)
    mount("proc", "/proc", "proc")
    mount("none", HOME.parent, "tmpfs", options="mode=755")
    HOME.mkdir()
    with socket.socket(socket.AF_UNIX) as any_socket:
        fcntl.ioctl(any_socket, _SET_INTERFACE_FLAGS, struct.pack("16sH22x", b"lo", _UP))
