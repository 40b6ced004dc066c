#!/bin/sh
# Install rs3gw without a network: sh install.sh [FOLDER]
# It needs Python with its module venv, and no pip.
set -eu
target=${1:-$HOME/rs3gw}
case $target in /*) ;; *) target=$PWD/$target ;; esac
python=${PYTHON:-python3}
cd "$(dirname "$0")"

version=$("$python" -c 'import sys; print("%d.%d" % sys.version_info[:2])')
case " @PYTHONS@ " in
*" $version "*) ;;
*)
    echo "$python is Python $version; this archive is for @PYTHONS@. Name one: PYTHON=python3.11 sh install.sh" >&2
    exit 1
    ;;
esac
if [ "$(uname -m)" != "@MACHINE@" ]; then
    echo "This machine is $(uname -m); this archive is for @MACHINE@. Take the one for $(uname -m)." >&2
    exit 1
fi

"$python" -m venv --without-pip "$target"
pip=$(echo wheels/pip-*.whl)/pip # Python runs it out of its archive.
"$target/bin/python" "$pip" install --quiet --no-index --find-links wheels 'rs3gw[nats]'
echo "Start a node in an empty folder: $target/bin/rs3gw serve"
