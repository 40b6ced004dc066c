#!/usr/bin/env bash
# Install packages of conda-forge into .programs, those that are not there yet:
# .ci/conda.sh PACKAGE[=VERSION]...
# Their programs are then in .programs/bin; tests/helpers/programs.py finds them. PROGRAMS_DIR names another folder.
set -euo pipefail
cd "$(dirname "$0")/.."
folder=${PROGRAMS_DIR:-.programs}

missing=()
for package; do
    # micromamba writes this file once the package is installed.
    [[ $package == *=* ]] && file=${package/=/-}. || file=$package-[0-9]
    compgen -G "$folder/conda-meta/$file*.json" >/dev/null || missing+=("$package")
done
if ((${#missing[@]} == 0)); then
    exit 0
fi
command -v micromamba >/dev/null || {
    echo "Tests need ${missing[*]} of conda-forge, and micromamba, which installs them, is missing." >&2
    echo "Install micromamba, https://mamba.readthedocs.io/en/latest/installation/micromamba-installation.html, then run this again." >&2
    exit 1
}
# With it, micromamba takes the folder for its own, whatever else lies there.
mkdir -p "$folder/conda-meta"
touch "$folder/conda-meta/history"
micromamba install --yes --quiet --prefix "$PWD/$folder" \
    --override-channels --channel conda-forge "${missing[@]}"
