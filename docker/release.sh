#!/usr/bin/env bash
# Make the files of a release in dist/: `make release` runs this.
# Archives for machines without a network hold every package for PYTHONS; an image needs a container engine.
set -euo pipefail
cd "$(dirname "$0")/.."
pythons=${PYTHONS:-3.15}
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT

rm -rf dist
.venv/bin/python -m hatchling build --directory dist
wheel=$(echo dist/*.whl)
version=$(cut -d- -f2 <<<"$wheel")
.programs/bin/helm package docker/helm/rs3gw --destination dist
mv "dist/rs3gw-$version.tgz" "dist/rs3gw-$version-helm-chart.tgz"

# What is downloaded are files for another machine or Python than this one, by their pinned hashes.
download() {
    .venv/bin/uv pip compile requirements.txt --quiet --generate-hashes --no-emit-index-url \
        --python-version "$2" --python-platform "$1-manylinux_2_28" --output-file "$work/pinned.txt"
    .venv/bin/python -m pip download --quiet --no-deps --only-binary :all: --dest "$3" --python-version "$2" \
        --platform "manylinux_2_28_$1" --platform "manylinux_2_17_$1" --platform "manylinux2014_$1" \
        --requirement "$work/pinned.txt"
}
for machine in x86_64 aarch64; do
    name=rs3gw-$version-offline-linux-$machine-python$(tr ' ' '-' <<<"$pythons")
    mkdir -p "$work/$name/wheels"
    for python in $pythons; do
        download "$machine" "$python" "$work/$name/wheels"
    done
    .venv/bin/python -m pip download --quiet --no-deps --dest "$work/$name/wheels" pip
    cp "$wheel" "$work/$name/wheels/"
    cp LICENSE "$work/$name/"
    sed "s/@MACHINE@/$machine/g; s/@PYTHONS@/$pythons/g" docker/offline.sh >"$work/$name/install.sh"
    tar -czf "dist/$name.tar.gz" -C "$work" "$name"
done

if docker info >/dev/null 2>&1; then
    run=()
else
    run=(echo)
    echo "No container engine answers here, so there are no images. Where one does, run:"
fi
# Takes the stage of the Dockerfile, and what the image's name ends with.
# Docker's default builder cannot write an image to a file unless the engine uses containerd's image
# store. So each image is loaded into the engine, and saved from there. The image for amd64 is built
# last, and keeps the tag in the engine.
build_images() {
    for machine in arm64 amd64; do
        "${run[@]}" docker buildx build --file docker/Dockerfile --target "$1" --platform "linux/$machine" --tag "rs3gw:$version$2" \
            --build-arg "COMMIT=$(git rev-parse --short HEAD)" --load .
        "${run[@]}" docker save --output "dist/rs3gw-$version$2-image-$machine.tar" "rs3gw:$version$2"
    done
}
build_images node ""
build_images in-place-of-minio -minio

(cd dist && sha256sum -- * >"$work/sums" && mv "$work/sums" SHA256SUMS && cat SHA256SUMS)
