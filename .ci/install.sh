#!/usr/bin/env bash
# Make a virtual environment where there is none, and install what files of requirements ask for:
# .ci/install.sh DIRECTORY FILE...
# uv takes a tenth of pip's time. Where it finds no packages, because only pip was told of an index,
# pip installs them.
set -euo pipefail
cd "$(dirname "$0")/.."

directory=$1
shift
python=$directory/bin/python
base=${PYTHON:-python3}
files=()
for file; do
    files+=(-r "$file")
done

fail() {
    echo "$@" >&2
    exit 1
}

is_new_enough() {
    "$1" -c 'import sys; sys.exit(sys.version_info < (3, 15))'
}

# Debian's Python lacks ensurepip until python3-venv is installed. Any pip or uv can stand in for it.
create_environment() {
    is_new_enough "$base" ||
        fail "rs3gw needs Python 3.15 or newer, and $base is not. Name another one: make PYTHON=python3.15"
    if "$base" -c 'import ensurepip' 2>/dev/null; then
        "$base" -m venv "$directory"
    elif "$base" -m pip --version >/dev/null 2>&1; then
        "$base" -m venv --without-pip "$directory"
        "$base" -m pip --python "$python" install --quiet --disable-pip-version-check pip
    elif command -v uv >/dev/null; then
        uv venv --quiet --seed --allow-existing --python "$base" "$directory"
    else
        fail "$base cannot install packages: it has neither ensurepip nor pip. Install uv, which needs no root, or the package python3-venv."
    fi
}

echo "Installing $* into $directory ..."
test -x "$directory/bin/pip" || create_environment
is_new_enough "$python" ||
    fail "$directory was made with a Python before 3.15. Delete that folder, and run this again."

pip=("$python" -m pip install --quiet --disable-pip-version-check)
uv=.venv/bin/uv
if [[ ! -x $uv ]]; then
    mkdir -p .venv
    sed -n '/^uv==/,/[^\\]$/p' requirements-dev.txt >.venv/uv.txt
    "${pip[@]}" -r .venv/uv.txt
fi
"$uv" pip install --quiet --python "$python" "${files[@]}" || "${pip[@]}" "${files[@]}"
echo "Installed into $directory in $SECONDS s."
