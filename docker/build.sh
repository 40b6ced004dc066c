#!/bin/sh
# Install this checkout with its pinned packages into a virtual environment: sh docker/build.sh FOLDER
# The image and docker/systemd/install.sh are made by it.
set -eu
checkout=$(cd "$(dirname "$0")/.." && pwd)
python=$1/bin/python
base=${PYTHON:-python3}

fail() {
    echo "$@" >&2
    exit 1
}

"$base" -c 'import sys; sys.exit(sys.version_info < (3, 15))' ||
    fail "rs3gw needs Python 3.15 or newer, and $base is not. Put the name of one before this command: PYTHON=python3.15"
# The node runs as another user, who must read these files.
umask 022
# An environment has no pip if its creation failed.
if ! [ "$python" -ef "$(command -v "$base")" ] || ! "$python" -c 'import pip' 2>/dev/null; then
    "$base" -c 'import ensurepip' 2>/dev/null ||
        fail "$base cannot make virtual environments. Install its module venv, which Debian and Ubuntu pack as ${base##*/}-venv, and run this again."
    # venv would keep the links to another Python.
    rm -f "$1"/bin/python*
    "$base" -m venv "$1"
fi
export PIP_DISABLE_PIP_VERSION_CHECK=1 PIP_QUIET=1 PIP_ROOT_USER_ACTION=ignore
"$python" -m pip install --only-binary :all: -r "$checkout/requirements.txt"
"$python" -m pip install --no-deps --force-reinstall "$checkout"
