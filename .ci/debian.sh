#!/usr/bin/env bash
# Make the file systems that tests/real_nodes/installations boots, in .machines. Needs root.
#   server   Debian 12 with systemd, Podman and aws. Like a new server, it has Python 3.11 without python3-venv.
#            Its micromamba can install Python 3.15, as the guide does.
#   python   takes the place of the image python:3.15-slim-bookworm, so that no registry of images is needed.
# The machines have no way out, so each holds the packages that an installation will ask for.
set -euo pipefail
cd "$(dirname "$0")/.."
((EUID == 0)) || { echo "Only root can make machines. 'make test' runs without root." >&2; exit 1; }
rm -rf --one-file-system .machines
mkdir -m 700 .machines
export server=$PWD/.machines/server python=$PWD/.machines/python

# Runs in mmdebstrap, once the server has what both have. apt uses the settings of this machine's network there.
add_packages() {
    export APT_CONFIG=$MMDEBSTRAP_APT_CONFIG
    mkdir -p "$python" "$server/srv/debs/partial"
    tar -cC "$server" --exclude={'./dev/*','./proc/*','./sys/*','./tmp/*','./var/cache/apt/*','./var/lib/apt/lists/*',00mmdebstrap} . |
        tar -xC "$python" --numeric-owner
    apt-get install -qq --download-only -o Dir::Cache::Archives="$python/srv/debs" curl redis-server
    apt-get install -qq -o DPkg::Chroot-Directory="$server" systemd-sysv dbus iproute2 ca-certificates curl python3 awscli \
        podman podman-compose crun catatonit netavark aardvark-dns iptables
    apt-get install -qq --download-only -o Dir::Cache::Archives="$server/srv/debs" python3-venv
}

# offer_wheels ROOT PYTHON_VERSION <REQUIREMENTS
offer_wheels() {
    # pip would compare these markers with its own Python.
    sed -E 's/ ; python_full_version[^\\]*/ /' >.machines/requirements.txt
    local download=(.venv/bin/python -m pip download -qq --only-binary :all: --python-version "$2" --dest "$1/srv/wheels")
    "${download[@]}" --no-deps --requirement .machines/requirements.txt
    "${download[@]}" hatchling
}

# offer_packages ROOT
offer_packages() {
    (cd "$1/srv/debs" && dpkg-scanpackages . >Packages)
    echo 'deb [trusted=yes] file:/srv/debs ./' >"$1/etc/apt/sources.list"
    offer_wheels "$1" 3.15 <requirements.txt
    printf '[global]\nno-index = true\nfind-links = /srv/wheels\n' >"$1/etc/pip.conf"
    : >"$1/etc/resolv.conf"
}

# Makes the packages that micromamba has downloaded into the server's conda-forge.
offer_python() {
    install "$(command -v micromamba)" "$server/usr/local/bin/"
    install -D -m 644 /dev/stdin "$server/etc/conda/.condarc" <<<'channel_alias: file:///srv/conda'
    .venv/bin/python - "$CONDA_PKGS_DIRS" "$server/srv/conda/conda-forge" <<'END'
import json, shutil, sys
from pathlib import Path

cache, channel = map(Path, sys.argv[1:])
records = {}
for file in cache.rglob("info/repodata_record.json"):
    record = json.loads(file.read_text())
    del record["url"], record["channel"]
    folder = channel / record["subdir"]
    folder.mkdir(parents=True, exist_ok=True)
    shutil.copy(file.parents[2] / record["fn"], folder)
    records.setdefault(folder, {})[record["fn"]] = record
for folder, packages in records.items():
    (folder / "repodata.json").write_text(json.dumps({"packages": packages}))
END
}

# In a namespace, its mounts end with it, however it ends.
HOOK="$(declare -f add_packages); add_packages" unshare --mount mmdebstrap --mode=root --variant=apt --include=netbase \
    --hook-dir=/usr/share/mmdebstrap/hooks/merged-usr --aptopt='Acquire::Retries "5"' --dpkgopt=force-unsafe-io \
    --dpkgopt=path-exclude=/usr/share/{doc,locale}/'*' --customize-hook='bash -eo pipefail -c "$HOOK"' \
    bookworm "$server" </dev/null &>.machines/log || { tail -n 40 .machines/log >&2; exit 1; }

export CONDA_PKGS_DIRS=$PWD/.machines/conda
micromamba create --yes --quiet --always-copy --prefix "$python/opt/python" --relocate-prefix /opt/python \
    --override-channels --channel conda-forge python=3.15
rm -rf "$python"/opt/python/{conda-meta,include}
for name in python python3; do
    ln -s /opt/python/bin/python3.15 "$python/usr/local/bin/$name"
done
offer_python
rm -rf "$CONDA_PKGS_DIRS"

offer_packages "$server"
offer_packages "$python"
# The test of an upgrade first installs 0.5.0, the last release for Debian's Python.
former=$(.venv/bin/python -c 'from tests.helpers.nodes.released_code import FORMAT_7; print(FORMAT_7)')
git show "$former:requirements.txt" | offer_wheels "$server" 3.11
echo "Made the machines' file systems in $SECONDS s."
