#!/usr/bin/env bash
# Install the Debian packages that CI and `make test-all` need and that are missing. Of some only the program, into
# .programs/bin: installed, they would start a server.
set -euo pipefail
cd "$(dirname "$0")/.."

declare -A wanted=([redis-server]=redis-server [s3cmd]=s3cmd [zsh]=zsh [fish]=fish
    [chromium]=chromium [chromium-headless-shell]=chromium-headless-shell
    [mmdebstrap]=mmdebstrap [dpkg-scanpackages]=dpkg-dev [ip]=iproute2)
missing=()
for program in "${!wanted[@]}"; do
    command -v "$program" >/dev/null || missing+=("${wanted[$program]}")
done
# The table of clients names Debian's own builds of these, whatever else is on the PATH.
for package in awscli rclone restic; do
    [[ -x /usr/bin/${package%cli} ]] || missing+=("$package")
done
command -v gcc >/dev/null || missing+=(gcc libc6-dev)
compgen -G "/usr/lib/postgresql/*/bin/initdb" >/dev/null || missing+=(postgresql)

declare -A package_of=([promtool]=prometheus [nginx]=nginx [haproxy]=haproxy [gdnsd]=gdnsd [nats-server]=nats-server)
programs=()
for program in "${!package_of[@]}"; do
    [[ -x .programs/bin/$program ]] || command -v "$program" >/dev/null || programs+=("$program")
done
if ((${#missing[@]} + ${#programs[@]} == 0)) && [[ -d .programs/rabbitmq ]]; then
    exit 0
fi

as_root=()
if ((EUID != 0)); then
    command -v sudo >/dev/null || {
        echo "Missing here, and only root can install it: ${missing[*]} ${programs[*]}" >&2
        echo "'make test' runs without root." >&2
        exit 1
    }
    as_root=(sudo)
fi
export DEBIAN_FRONTEND=noninteractive
"${as_root[@]}" apt-get update -qq
if ((${#missing[@]})); then
    "${as_root[@]}" apt-get install -y -qq --no-install-recommends "${missing[@]}" >/dev/null
fi

folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
for program in "${programs[@]}"; do
    package=${package_of[$program]}
    (cd "$folder" && apt-get download -qq -o APT::Sandbox::User="$(id -un)" "$package")
    archive=$(compgen -G "$folder/${package}_*.deb")
    libraries=$(dpkg-deb --field "$archive" Depends | grep -oE '\blib(lua|opentracing|ev4|maxminddb|sodium|unwind|urcu)[^,]*' | paste -sd,) || true
    if [[ $libraries ]]; then
        "${as_root[@]}" apt-get satisfy -y -qq --no-install-recommends "$libraries" >/dev/null
    fi
    dpkg-deb --extract "$archive" "$folder/$package"
    install -D -m 755 "$folder/$package"/usr/*bin/"$program" ".programs/bin/$program"
done

if [[ ! -d .programs/rabbitmq ]]; then
    mkdir -p "$folder/rabbitmq" .programs
    (cd "$folder/rabbitmq" && apt-get download -qq -o APT::Sandbox::User="$(id -un)" rabbitmq-server \
        erlang-{asn1,base,crypto,eldap,inets,mnesia,os-mon,public-key,runtime-tools,ssl,syntax-tools,tools,xmerl})
    for archive in "$folder"/rabbitmq/*.deb; do
        dpkg-deb --extract "$archive" "$folder/rabbitmq"
    done
    sed -i 's|ROOTDIR=/usr/lib/erlang|ROOTDIR=$ERL_ROOTDIR|' "$folder"/rabbitmq/usr/lib/erlang/{.,erts-*}/bin/erl
    mv "$folder/rabbitmq/usr/lib" .programs/rabbitmq
fi
