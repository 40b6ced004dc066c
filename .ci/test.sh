#!/usr/bin/env bash
# Runs everything that CI runs, in lanes: two more at once than there are cores, the longest first.
# Real nodes often wait for each other, so they get the processor first, and other lanes fill the gaps.
set -euo pipefail
cd "$(dirname "$0")/.."

pytest=(.venv/bin/python -m pytest -q --durations 5 --continue-on-collection-errors)
pytest_newest=(.venv-3.14/bin/python -m pytest -q --durations 5 --continue-on-collection-errors)
logs=$(mktemp -d)
names=()
declare -A lanes
lanes_max=$(($(nproc) + 2))
ticks=0
trap 'kill "${lanes[@]}" 2>/dev/null || true; wait; rm -rf "$logs"' EXIT

elapsed() { printf '%d min %d s' $((SECONDS / 60)) $((SECONDS % 60)); }

# begin NAME NICENESS COMMAND...
begin() {
    local name=$1 niceness=$2
    shift 2
    wait_for_fewer_than "$lanes_max"
    (
        result=failed
        # A lane ends with this subshell. Bash would make it ignore SIGINT, which tests send.
        setpriv --pdeathsig TERM nice -n "$niceness" env --default-signal=INT,QUIT "$@" \
            >"$logs/$name" 2>&1 && result=passed
        echo "$name: $result after $(elapsed)"
        [[ $result == passed ]]
    ) &
    names+=("$name")
    lanes[$name]=$!
}

show_progress() {
    local name percent line=
    for name in "${names[@]}"; do
        kill -0 "${lanes[$name]}" 2>/dev/null || continue
        percent=$(grep -oE '[0-9]+%\]$' "$logs/$name" | tail -n 1) || percent=running
        line+=" | $name ${percent%]}"
    done
    echo "$(elapsed)$line"
}

wait_for_fewer_than() {
    while (($(jobs -rp | wc -l) >= $1)); do
        sleep 1
        ((++ticks % 30)) || show_progress
    done
}

# Status 77: the advisories cannot be fetched, which breaks no build.
begin "Vulnerabilities" 5 bash -c '.venv/bin/python -m tests.audit --offline || test $? -eq 77'
begin "Static checks" 5 make --no-print-directory lint
# -v undoes -q: few tests, so a percentage for each file.
begin "Shared cluster" 0 "${pytest[@]}" -v tests/probe -m "shared_cluster and not slow"
begin "Other clusters" 0 "${pytest[@]}" -v tests/probe -m "own_cluster and not slow"
begin "Single nodes" 1 "${pytest[@]}" -v tests/probe -m "not (shared_cluster or own_cluster or slow)"
begin "SQLite" 2 "${pytest[@]}" tests \
    --ignore=tests/{browser,chaos,probe,property,simulation,integration/console,integration/s3}
begin "S3 and admin" 2 "${pytest[@]}" tests/integration/{console,s3}
# Code with SQL of its own. `make integration-postgres` runs all tests on PostgreSQL.
begin "PostgreSQL" 2 "${pytest_newest[@]}" --database postgres \
    tests/integration/{backup,copying,healing,replication,storage} \
    tests/integration/console/test_{admin_pages,metrics,overview}.py \
    tests/integration/s3/test_{lifecycle_walk,model,multipart,reading,versions}.py
begin "Properties" 5 "${pytest[@]}" tests/property
begin "Simulations" 5 "${pytest_newest[@]}" tests/simulation

wait_for_fewer_than 1

failed=0
for name in "${names[@]}"; do
    lines=7
    wait "${lanes[$name]}" || failed=$? lines=400
    unset "lanes[$name]"
    printf '\n%s:\n' "$name"
    tail -n "$lines" "$logs/$name"
done
printf '\nTo run one test: .venv/bin/pytest FILE -k NAME [--database postgres]\n'
exit "$failed"
