#!/bin/sh
# Install or upgrade a node on a Debian machine, as root, from the repository's folder: sh docker/systemd/install.sh
# What exists in /etc/rs3gw and /var/lib/rs3gw is left alone. It starts nothing.
# It looks for Python 3.15 or newer as python3 and python3.15; PYTHON=/path/to/python names another one.
set -eu
cd "$(dirname "$0")/../.."
if [ "$(id -u)" != 0 ]; then
    echo "Only root can install the services: sudo sh docker/systemd/install.sh" >&2
    exit 1
fi

# Prints the real path of the Python that runs it, or fails and prints why the services cannot use that Python.
examine='
import os, stat, sys
if sys.version_info < (3, 15):
    sys.exit("is Python %d.%d" % sys.version_info[:2])
from pathlib import Path
program, library = Path(sys._base_executable).resolve(), Path(os.__file__).resolve()
hidden = ["/home", os.path.expanduser("~root"), "/run/user", "/tmp", "/var/tmp"]
for path in (*reversed(program.parents), program, *reversed(library.parents), library):
    if any(path == Path(folder).resolve() for folder in hidden):
        sys.exit("is in %s, which the services cannot see" % path)
    if not path.stat().st_mode & (stat.S_IROTH if path == library else stat.S_IXOTH):
        sys.exit("is closed to the user rs3gw by the permissions of %s" % path)
print(program)
'

# Sets `python` to the first of its arguments that the services can use, or ends the installation.
choose_python() {
    reasons=
    for name; do
        if ! command -v "$name" >/dev/null; then
            python="is not installed"
        elif python=$("$name" -I -W ignore -c "$examine" 2>&1); then
            return
        fi
        reasons="$reasons  $name $python.
"
    done
    cat >&2 <<END
rs3gw needs Python 3.15 or newer, outside home directories. Nothing was changed.
${reasons}Install it as "Get Python" in docs/guide/install.md shows, and run this again.
If you have one elsewhere, name it: PYTHON=/path/to/python3.15 sh docker/systemd/install.sh
END
    exit 1
}

# An upgrade stays with the Python of the installed release, if that is new enough.
installed=$(readlink /usr/local/bin/rs3gw || true)
set -- python3 python3.15
case $installed in /opt/rs3gw/venv*/bin/rs3gw) set -- "${installed%/*}/python" "$@" ;; esac
[ -z "${PYTHON-}" ] || set -- "$PYTHON"
choose_python "$@"

# Each version of Python has its own environment. A node that runs with another one still imports
# modules and starts processes from there, so that environment must stay as it is until the restart.
environment=/opt/rs3gw/venv-$("$python" -c 'import sys; print("%d.%d" % sys.version_info[:2])')
PYTHON=$python sh docker/build.sh "$environment"
# Releases before 0.2 had their code there.
for part in cluster replication rs3gw templates docs manage.py CHANGELOG.md; do
    rm -rf "/opt/rs3gw/$part"
done
ln -sf "$environment/bin/rs3gw" /usr/local/bin/rs3gw
/usr/local/bin/rs3gw systemd --install

for former in /opt/rs3gw/venv /opt/rs3gw/venv-3.*; do
    if [ -d "$former" ] && [ "$former" != "$environment" ]; then
        echo "rs3gw is now in $environment. If you had added packages to $former, such as OpenTelemetry's, add them again."
        echo "Once you have restarted the services, you can delete the former environment: rm -r $former"
    fi
done
