#!/usr/bin/env bash
# Print the newest part of the changelog as the notes of a release: .github/release_notes.sh URL
# The notes are shown outside the repository's files, where a relative link leads nowhere. So each
# such link gets URL in front, the address at which the files of this release can be browsed.
set -euo pipefail
cd "$(dirname "$0")/.."

files_url=$1
awk '/^## / { parts++; next } parts == 1' CHANGELOG.md |
    sed -E -e 's|\]\(#|](CHANGELOG.md#|g' -e "s|\]\(([^):]+)\)|]($files_url/\1)|g"
