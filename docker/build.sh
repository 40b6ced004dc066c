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

# The node runs as another user, who must read these files.
umask 022
# An environment has no pip if its creation failed, or if the machine has got another Python since.
if ! "$python" -c 'import pip' 2>/dev/null; then
    advice="On Debian or Ubuntu, run 'apt-get update && apt-get install -y python3-venv', and then this again."
    command -v "$base" >/dev/null || fail "rs3gw needs Python, and $base is not installed. $advice"
    "$base" -c 'import sys; sys.exit(sys.version_info < (3, 11))' ||
        fail "rs3gw needs Python 3.11 or newer, and $base is older. Install one, and put its name before this command: PYTHON=python3.12"
    "$base" -c 'import ensurepip' 2>/dev/null || fail "$base cannot make virtual environments. $advice"
    rm -f "$python" "$1/bin/python3"
    "$base" -m venv "$1"
fi
export PIP_DISABLE_PIP_VERSION_CHECK=1 PIP_QUIET=1 PIP_ROOT_USER_ACTION=ignore
"$python" -m pip install --only-binary :all: -r "$checkout/requirements.txt"
"$python" -m pip install --no-deps --force-reinstall "$checkout"
