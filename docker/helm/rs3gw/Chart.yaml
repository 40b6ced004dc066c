apiVersion: v2
name: rs3gw
description: A region of rs3gw, an S3-compatible object store in which every node accepts writes
type: application
# Both are the release that this chart installs.
version: 0.7.0
appVersion: 0.7.0
kubeVersion: ">=1.27-0"
