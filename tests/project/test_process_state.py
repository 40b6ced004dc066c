"""State that a module keeps is registered with `process_state`, or is listed here with a reason."""

import ast
import re
from functools import lru_cache

from rs3gw.common import process_state
from rs3gw.common.cache import Expiring
from tests.helpers.source_files import ROOT

EMPTY = re.compile(r"\{\}|\[\]|set\(\)|(defaultdict|WeakSet|deque|shared_state\.in_supervisor)\(")
NOT_RESET = {
    "filled once, at the start": """
        auth._resolvers commands.remote declarations._declarations env._region_values env._readings
        hooks.gossip_sections hooks.on_leaving pages.registered process_state._resets
        registers._kinds search._finders auth.views_for_frames
        process_state.registered shared_state._objects turns.kinds pages.member_rules
        pages.node_owned_routes
    """,
    "the same for every node": """
        background.prepare build_info.commit effective_settings._load_manual
        checksums.crt known_fields._operations typed_values.zone_names erasure_code.self_test
        wiring._journal_writer manual_files.files manual_search._searched_pages
        manual_files.index_entries markdown_pages._parser
    """,
    "threads, locks, buffers and connections": """
        catch_up._monitor socket_io.buffers wal_index.opened database._own
        feature_detection._detection_locks peer_threads.threads
        postgresql_session._configured process_metrics._wakeup_fds quorum_writes.pusher
        disk_downloads._null_device spans.exporter change_notes._rounds promise_requests.renewer
        status_socket._own_socket worker_wakeup.notifier abandoned_files._own_token
        folder_locks._locks_of_node
    """,
    "work in progress, which removes its own entry": """
        delivery._running lanes._in_use large_transfers._sending link_breakers._probing
        supervision._threads crowd.transfers fetch_room._reserved_bytes
        held_files._watched_folders
    """,
    "about the process's own log and metrics": """
        auth._other_cluster_logged_at ignored_headers._labels process_metrics._reports
        request_log._failures
    """,
    "compared with its source at each use": "identity._loaded_from body_holders._latest",
    "cleared with the pool of connections": "connections._plain_until connections._sessions",
    "random values, which no other node repeats": "auth._nonces",
}


def names_of_state(tree):
    """Yield the variables and the caches without a key that a module has, unless registered."""
    classes = {node.name for node in tree.body if isinstance(node, ast.ClassDef)}
    for node in tree.body:
        if isinstance(node, ast.FunctionDef):
            decorators = " ".join(map(ast.unparse, node.decorator_list))
            is_cached = re.match(r"(functools\.)?(lru_)?cache\b(?!\.)", decorators)
            yield from [node.name] if is_cached and not node.args.args else []
            for inner in ast.walk(node):
                yield from inner.names if isinstance(inner, ast.Global) else []
        elif isinstance(node, ast.Assign | ast.AnnAssign) and node.value:
            name = ast.unparse(node.targets[0] if isinstance(node, ast.Assign) else node.target)
            value = ast.unparse(node.value)
            if name.islower() and (EMPTY.match(value) or value.partition("(")[0] in classes):
                yield name


def names_in_resets(tree):
    """Yield the names that the module's `on_reset` functions use."""
    for node in tree.body:
        head = node.decorator_list if isinstance(node, ast.FunctionDef) else [node]
        if not isinstance(node, ast.ClassDef) and any("on_reset" in ast.unparse(n) for n in head):
            yield from (inner.id for inner in ast.walk(node) if isinstance(inner, ast.Name))


def unregistered_state():
    for package in ("rs3gw", "cluster", "replication"):
        for path in (ROOT / package).rglob("*.py"):
            tree = ast.parse(path.read_text())
            if names := set(names_of_state(tree)):
                yield from (f"{path.stem}.{name}" for name in names - set(names_in_resets(tree)))


def test_module_state_is_registered_or_listed():
    listed = {name for names in NOT_RESET.values() for name in names.split()}
    assert sorted(set(unregistered_state()) - listed) == []


def test_reset_empties_containers_and_caches():
    reads = []
    values = process_state.resettable({"key": 1})
    cached = process_state.resettable(lru_cache(lambda: reads.append("cached")))
    expiring = Expiring(lambda: reads.append("expiring"), seconds=3600)
    for _ in range(2):
        cached(), expiring.get()
    process_state.reset()
    cached(), expiring.get()
    assert values == {}
    assert reads == ["cached", "expiring"] * 2
