# Runs .ci/run for each change. A tag such as v1.2.3 also publishes the files of `make release`.
name: CI

on:
  push:
    branches: [main]
    tags: ["v*"]
  pull_request:

permissions:
  contents: read

jobs:
  test:
    runs-on: ubuntu-24.04
    timeout-minutes: 150
    # The tests install Debian's packages, mount file systems, and make namespaces.
    container:
      # Debian 12 with Python. The builds of actions/setup-python on this runner need a newer C library.
      image: python:3.15-bookworm
      options: --privileged --init --shm-size 8g
    defaults:
      run:
        shell: bash
    steps:
      - run: |
          apt-get update -qq
          apt-get install -y -qq bzip2 ca-certificates curl git make libatomic1 procps
          git config --system safe.directory '*'
      - uses: actions/checkout@v7
        with:
          # The tests of upgrades run the commits of past releases.
          fetch-depth: 0
          persist-credentials: false
      - uses: actions/setup-node@v7
        with:
          node-version: 26
      - uses: mamba-org/setup-micromamba@v3
        with:
          init-shell: none
      - run: .ci/run

  release:
    if: github.ref_type == 'tag'
    needs: test
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    permissions:
      contents: write
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - uses: actions/setup-python@v7
        with:
          python-version-file: .python-version
      - uses: mamba-org/setup-micromamba@v3
        with:
          init-shell: none
      - uses: docker/setup-qemu-action@v4
      - uses: docker/setup-buildx-action@v4
      - name: Check that the changelog has this release on top, with its date
        run: grep -m 1 '^## \[' CHANGELOG.md | grep -F "[${GITHUB_REF_NAME#v}] - 20"
      - run: make release
      - name: Check that both images were built
        run: ls dist/rs3gw-"${GITHUB_REF_NAME#v}"-image-{amd64,arm64}.tar
      - name: Publish the files, with their part of the changelog
        env:
          GH_TOKEN: ${{ github.token }}
        run: |
          .github/release_notes.sh "$GITHUB_SERVER_URL/$GITHUB_REPOSITORY/blob/$GITHUB_REF_NAME" > notes.md
          gh release create "$GITHUB_REF_NAME" dist/* --verify-tag --notes-file notes.md
