"""No node fails at a bug, or grows without bounds."""

import json
import re
from collections import Counter
from contextlib import suppress
from pathlib import Path

from tests.life.feature_kit import after_each_step, at_rest
from tests.life.world.own_postgresql import children_of

MEMORY_MIB_MAX, OPEN_FILES_MAX = 900, 600
# Of a chain of exceptions, the last one.
_TRACEBACKS = re.compile(r"(?m)^( *)Traceback \(most.*\n(?:\1 .*\n)+\1([\w.]+).*\n(?! *\n)")
# During an accident, a node may log where a drive, its database or a line has failed.
_OF_ACCIDENTS = re.compile(
    r"(OS|FileNotFound|Permission|Operational|Interface|Connection\w*|Timeout)Error$"
    r"|^(rs3gw|cluster|replication|psycopg)"
)


class LogPositions(Counter):
    was_calm = True


@after_each_step
def no_tracebacks(life):
    positions = life.state(LogPositions)
    for log in sorted(life.folder.glob("*.log")):
        with log.open(errors="replace") as file:
            file.seek(positions[log])
            text, positions[log] = file.read(), file.tell()
        life.reached |= {f"S3 {name}" for name in re.findall(r"status=2.. operation=(\w+)", text)}
        for found in _TRACEBACKS.finditer(text):
            is_expected = _OF_ACCIDENTS.search(found[2]) and not (
                life.is_calm and positions.was_calm
            )
            assert is_expected, f"traceback: {found[2]} at {log.stem}:\n{found[0][-700:]}"
    positions.was_calm = life.is_calm


@at_rest
def note_what_has_run(life):
    for site in life.sites:
        tasks = json.loads(site.admin.get("tasks").body)
        life.reached |= {f"task {one['name']}" for one in tasks if one["runs"]}


@at_rest
def memory_and_open_files_are_bounded(life):
    for node in () if life.world.takes_turns else life.nodes:
        memory_mib, files = 0, []
        for pid in (node.process.pid, *children_of(node.process.pid)):
            with suppress(OSError):
                rollup = Path(f"/proc/{pid}/smaps_rollup").read_text()
                memory_mib += int(re.search(r"Pss_Anon:\s+(\d+)", rollup)[1]) // 1024
                files.append(len(list(Path(f"/proc/{pid}/fd").iterdir())))
        life.note(usage := f"{node} has {memory_mib} MiB, and its processes {files} open files")
        assert memory_mib <= MEMORY_MIB_MAX, f"memory: {usage}"
        assert max(files) <= OPEN_FILES_MAX, f"open files: {usage}"
