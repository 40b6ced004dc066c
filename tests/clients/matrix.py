"""Every client through every step: `python -m tests.clients.matrix [--client NAME] [--tls]`.

Exits 1 when a step failed or a client is not installed, 0 otherwise.
"""

import argparse
import json
import os
import re
import subprocess
import sys
import tempfile
import time
from dataclasses import dataclass, field
from pathlib import Path

from tests.clients import report
from tests.clients.node import ACCESS_KEY, SECRET_KEY, Node
from tests.clients.region import Region
from tests.clients.roster import ROOT, ROSTER
from tests.clients.step_names import STEP_NAMES
from tests.helpers.guard.plugin import refused_calls
from tests.helpers.servers import patience, python_path

CLIENT_SECONDS = 150
REGION = "us-east-1"
# By the option that chooses each.
TRANSPORTS = {"plain": "HTTP", "tls": "TLS", "region": Region.transport}


def say(text):
    """Print a line at once."""
    sys.stdout.write(text + "\n")
    sys.stdout.flush()


@dataclass
class Result:
    """What one client did over one transport."""

    name: str
    transport: str
    version: str = ""
    steps: dict[str, tuple[str, str]] = field(default_factory=dict)
    seconds: float = 0.0
    error: str = ""
    remark: str = ""
    stderr: str = ""

    @property
    def failed(self):
        """Whether a step failed, or the client did not come to its end."""
        outcomes = [outcome for outcome, _ in self.steps.values()]
        return bool(self.error) or "fail" in outcomes or len(outcomes) < len(STEP_NAMES)


def _task(entry, node, directory):
    bucket = "m-" + re.sub(r"[^a-z0-9]+", "-", entry.name.lower())
    endpoint = {
        "url": node.url,
        "access_key": ACCESS_KEY,
        "secret_key": SECRET_KEY,
        "region": REGION,
        "ca_file": node.ca_file,
        "directory": str(directory),
    }
    return {"driver": entry.driver, "bucket": bucket, "endpoint": endpoint}


def _environment(directory, node):
    inherited = {name: text for name, text in os.environ.items() if not name.startswith("AWS_")}
    # No credentials, settings or proxies of the caller; nothing asks for a cloud's metadata.
    for name in ("HTTP_PROXY", "HTTPS_PROXY", "ALL_PROXY"):
        inherited.pop(name, None)
        inherited.pop(name.lower(), None)
    if node.ca_file:
        # LanceDB, Polars and pyiceberg have no option for a private authority.
        inherited["SSL_CERT_FILE"] = node.ca_file
    return inherited | {
        "HOME": str(directory),
        "AWS_EC2_METADATA_DISABLED": "true",
        "PYTHONPATH": python_path(),
        "PYTHONWARNINGS": "ignore",
    }


def take(result, line):
    """Add one line of a client's process to its result."""
    said = json.loads(line)
    if "version" in said:
        result.version = said["version"]
    else:
        result.steps[said["step"]] = said["outcome"], said["detail"]


def run_client(entry, node):
    """Run one client in a process of its own, with a time limit."""
    result = Result(entry.name, node.transport)
    if missing := entry.missing():
        result.error = f"{missing} is missing: `make test-part PART=client-table` installs it"
        return result
    seconds, errors_before = CLIENT_SECONDS * patience(), node.server_errors()
    with tempfile.TemporaryDirectory(prefix="rs3gw-client-") as name:
        directory = Path(name)
        task = json.dumps(_task(entry, node, directory))
        before = time.monotonic()
        with subprocess.Popen(
            [str(entry.source.python), "-m", "tests.clients.one", task],
            cwd=ROOT,
            env=_environment(directory, node),
            stdout=subprocess.PIPE,
            stderr=subprocess.PIPE,
            start_new_session=True,
        ) as process:
            try:
                out, err = process.communicate(timeout=seconds)
            except subprocess.TimeoutExpired:
                os.killpg(process.pid, 9)
                out, err = process.communicate()
                result.error = f"not done within {seconds:.0f} s"
        result.seconds = time.monotonic() - before
        for line in out.splitlines():
            take(result, line)
        result.stderr = err.decode(errors="replace")
        if process.returncode and not result.error:
            result.error = result.stderr.strip()[-600:]
        if calls := refused_calls():
            result.error = f"{result.error} It tried to leave this machine: {calls}".strip()
    note_server_errors(result, node.server_errors() - errors_before)
    return result


def note_server_errors(result, counts):
    """Fail the client for answers 5xx that it may have hidden; 501 is only remarked on."""
    if unbuilt := counts.pop(501, 0):
        result.remark = f"{unbuilt} requests for what the server does not have (501)"
    if counts:
        told = ", ".join(f"{count} times {status}" for status, count in sorted(counts.items()))
        result.error = f"{result.error} The server answered {told}.".strip()


def server_for(transport):
    """Return the node or the region that clients reach in this way, not yet started."""
    return Region() if transport == Region.transport else Node(transport)


def run_transport(entries, transport, verbose):
    """Start the server and run the clients one after another."""
    results = []
    with server_for(transport) as node:
        for entry in entries:
            results.append(run_client(entry, node))
            say(report.line(results[-1]))
            if verbose:
                sys.stderr.write(results[-1].stderr)
        if verbose:
            sys.stderr.write(node.log()[-20_000:])
    return results


def parse(arguments):
    """Return the options."""
    parser = argparse.ArgumentParser(prog="tests.clients.matrix")
    parser.add_argument("--client", action="append", help="only this one; may be repeated")
    parser.add_argument("--tls", action="store_true", help="only one node, over TLS")
    parser.add_argument("--plain", action="store_true", help="only one node, over plain HTTP")
    parser.add_argument("--region", action="store_true", help="only three nodes behind a proxy")
    parser.add_argument(
        "--write-docs", action="store_true", help="write docs/reference/s3-clients.md"
    )
    parser.add_argument("--verbose", action="store_true", help="show tracebacks and server log")
    options = parser.parse_args(arguments)
    known = [entry.name for entry in ROSTER]
    if unknown := set(options.client or []) - set(known):
        parser.error(f"no client {sorted(unknown)}; there are {', '.join(known)}")
    if options.write_docs and (options.client or options.tls or options.plain or options.region):
        parser.error("--write-docs needs all clients over all transports")
    return options


def main():
    """Run what was asked for; return the exit status."""
    options = parse(sys.argv[1:])
    entries = [entry for entry in ROSTER if not options.client or entry.name in options.client]
    chosen = [name for option, name in TRANSPORTS.items() if getattr(options, option)]
    results = []
    for transport in chosen or TRANSPORTS.values():
        results += run_transport(entries, transport, options.verbose)
    say("\n" + report.table(results))
    if options.write_docs:
        report.DOCUMENT.write_text(report.document(results), encoding="utf-8")
    failed = [f"{each.name} ({each.transport})" for each in results if each.failed]
    say(f"\nFailed: {', '.join(failed)}" if failed else "\nNothing failed.")
    return 1 if failed else 0


if __name__ == "__main__":
    sys.exit(main())
