#!/bin/sh
# Install or upgrade a node on a Debian machine, as root, from the repository's folder: sh docker/systemd/install.sh
# What exists in /etc/rs3gw and /var/lib/rs3gw is left alone. It starts nothing.
set -eu
cd "$(dirname "$0")/../.."
if [ "$(id -u)" != 0 ]; then
    echo "Only root can install the services: sudo sh docker/systemd/install.sh" >&2
    exit 1
fi

# Releases before 0.2 had their code there.
for part in cluster replication rs3gw templates docs manage.py CHANGELOG.md; do
    rm -rf "/opt/rs3gw/$part"
done
sh docker/build.sh /opt/rs3gw/venv
ln -sf /opt/rs3gw/venv/bin/rs3gw /usr/local/bin/rs3gw
/usr/local/bin/rs3gw systemd --install
