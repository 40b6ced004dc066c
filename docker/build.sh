#!/bin/sh
# Install this checkout with its pinned packages into a virtual environment: sh docker/build.sh FOLDER
# The image and docker/systemd/install.sh are made by it.
set -eu
checkout=$(cd "$(dirname "$0")/.." && pwd)
python=$1/bin/python

test -x "$python" || "${PYTHON:-python3}" -m venv "$1"
export PIP_DISABLE_PIP_VERSION_CHECK=1 PIP_QUIET=1 PIP_ROOT_USER_ACTION=ignore
"$python" -m pip install --only-binary :all: -r "$checkout/requirements.txt"
"$python" -m pip install --no-deps --force-reinstall "$checkout"
"$python" -I -c 'from rs3gw.server import command_start; command_start.fill_dataclass_cache()'
