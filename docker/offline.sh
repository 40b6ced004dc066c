#!/bin/sh
# Install rs3gw without a network: sh install.sh [FOLDER]
# It needs Python @PYTHONS@ with its module venv, and no pip.
set -eu
target=${1:-$HOME/rs3gw}
case $target in /*) ;; *) target=$PWD/$target ;; esac
cd "$(dirname "$0")"

version_of() {
    "$1" -c 'import sys; print("%d.%d" % sys.version_info[:2])' 2>/dev/null
}
fits() {
    case " @PYTHONS@ " in *" $(version_of "$1") "*) ;; *) return 1 ;; esac
}

python=${PYTHON:-python3}
if [ -z "${PYTHON-}" ]; then
    for version in @PYTHONS@; do
        fits "$python" || python=python$version
    done
fi
if ! fits "$python"; then
    echo "This archive is for Python @PYTHONS@, and $python is missing or another version." >&2
    echo "Install that Python, or name it: PYTHON=/path/to/python sh install.sh" >&2
    exit 1
fi
if former=$(version_of "$target/bin/python") && [ "$former" != "$(version_of "$python")" ]; then
    echo "$target was made with Python $former. Name a new folder, or stop its node and move that folder away." >&2
    exit 1
fi
if [ "$(uname -m)" != "@MACHINE@" ]; then
    echo "This machine is $(uname -m); this archive is for @MACHINE@. Take the one for $(uname -m)." >&2
    exit 1
fi

"$python" -m venv --without-pip "$target"
pip=$(echo wheels/pip-*.whl)/pip # Python runs it out of its archive.
"$target/bin/python" "$pip" install --quiet --no-index --find-links wheels 'rs3gw[nats]'
echo "Start a node in an empty folder: $target/bin/rs3gw serve"
