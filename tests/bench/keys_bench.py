"""SSE-KMS with a real Vault beside SSE-S3: `make bench-keys`."""

import argparse
import os
import statistics
from collections import defaultdict
from contextlib import closing

from tests.bench import generator, report
from tests.bench.processes import processor_seconds
from tests.bench.requests import request
from tests.bench.servers import Node
from tests.vault_server import VaultServer

CONNECTIONS = 2
# For each size: its bytes, the objects that a connection writes in a round, and the reads of each.
SIZES = {"4 KiB": (4 * 2**10, 500, 2), "64 MiB": (64 * 2**20, 1, 2)}
KMS = "<SSEAlgorithm>aws:kms</SSEAlgorithm>"
BUCKETS = {
    "sse-s3": "<SSEAlgorithm>AES256</SSEAlgorithm>",
    "keyring": KMS,
    "vault": f"{KMS}<KMSMasterKeyID>payroll</KMSMasterKeyID>",
}
INTRO = """\
`make bench-keys` sends the same requests from {connections} clients to three buckets of one node in
turn: with SSE-S3, with a named key of the keyring, and with one of Vault. The figures are medians
of the rounds; those of the keys are their speed relative to SSE-S3.
The first 1,000 small writes made {calls} calls to Vault, logins included.

{facts}

"""


def send(node, requests):
    """Return the requests for each second on the clock, and for each of processor time."""
    used = processor_seconds([node.pid])
    result = generator.run(node.port, generator.Load(requests))
    if result.failures:
        raise generator.LoadError(f"{result.failures} of {sum(result.answers)} requests failed")
    return result.per_second, sum(result.answers) / (processor_seconds([node.pid]) - used)


def measure(node, bucket, size):
    size_bytes, count, reads = SIZES[size]
    body = os.urandom(size_bytes)
    keys = [[f"{size_bytes}/{own}/{n}" for n in range(count)] for own in range(CONNECTIONS)]
    puts = [[request(node.port, "PUT", bucket, key, body=body) for key in own] for own in keys]
    gets = [[request(node.port, "GET", bucket, key) for key in own] * reads for own in keys]
    return {f"`PUT` of {size}": send(node, puts), f"`GET` of {size}": send(node, gets)}


def create_buckets(node):
    node.manage("encryption-keys", "create", "root", "payroll", "--vault-key", "payroll")
    for bucket, how in BUCKETS.items():
        document = (
            f"<ServerSideEncryptionConfiguration><Rule><ApplyServerSideEncryptionByDefault>{how}"
            "</ApplyServerSideEncryptionByDefault></Rule></ServerSideEncryptionConfiguration>"
        ).encode()
        setting = request(node.port, "PUT", bucket, query=[("encryption", "")], body=document)
        both = [request(node.port, "PUT", bucket), setting]
        assert not generator.run(node.port, generator.Load([both])).failures


def table_row(name, rates):
    def ratio(bucket, kind):
        pairs = zip(rates[bucket], rates["sse-s3"], strict=True)
        return statistics.median(ours[kind] / other[kind] for ours, other in pairs)

    ratios = [ratio(bucket, kind) for kind in (0, 1) for bucket in ("keyring", "vault")]
    per_second = statistics.median(rate for rate, _ in rates["sse-s3"])
    return [name, *map(report.number, (per_second, *ratios))]


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--rounds", type=report.positive(int), default=12)
    parser.add_argument("--write-docs", action="store_true")
    options = parser.parse_args()
    facts, figures = report.facts(rounds=options.rounds), defaultdict(lambda: defaultdict(list))
    with VaultServer() as vault, closing(Node(settings=vault.settings)) as node:
        create_buckets(node)
        before = len(vault.received())
        measure(node, "vault", "4 KiB")
        calls, order = len(vault.received()) - before, list(BUCKETS)
        for size in SIZES:
            for _ in range(options.rounds):
                order.append(order.pop(0))
                for bucket in order:
                    for name, rate in measure(node, bucket, size).items():
                        figures[name][bucket].append(rate)
    columns = ["Request", "SSE-S3, per second", "keyring", "Vault"]
    columns += ["keyring, by processor time", "Vault, by processor time"]
    table = report.table(columns, [table_row(name, rates) for name, rates in figures.items()])
    intro = INTRO.format(connections=CONNECTIONS, calls=calls, facts=facts)
    report.publish("keys", intro + table, options.write_docs)


if __name__ == "__main__":
    main()
