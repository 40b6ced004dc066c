"""What erasure coding costs on slow disks: writes, reads with two dead disks, and their rebuild."""

import argparse
import os
import tempfile
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from pathlib import Path

from tests.faults.chaos.lab.disk import Disk
from tests.helpers.nodes.cluster import wait_until
from tests.helpers.nodes.machines import Machine
from tests.tools.bench import load, report, slow_drives

LAYOUTS = {"1 node, 4 disks": (1, 4), "1 node, 7 disks": (1, 7), "3 nodes, 2 disks each": (3, 2)}
OBJECT_BYTES, CLIENTS = 8 * 2**20, 8
SECONDS_MAX = 900


class Region:
    def __init__(self, stack, group, nodes, disks_per_node):
        self._stack, self._group, self.disks, self.machines = stack, group, [], []
        self._folder = Path(stack.enter_context(tempfile.TemporaryDirectory()))
        for number in range(1, nodes + 1):
            paths = ",".join(self.new_disk() for _ in range(disks_per_node))
            if self.machines:
                machine = self.machines[0].start_another_node(number, f"--disks {paths}")
            else:
                (machine := Machine("east-1")).start_region(
                    f"--name first --write-mode quorum --disks {paths}"
                )
            stack.callback(machine.remove)
            machine.wait_until_ready()
            self.machines.append(machine)
        self.first = self.machines[0]
        self._clients = [one.s3(self.first.printed_key) for one in self.machines]
        self._clients[0].create_bucket(Bucket="coded")

    def new_disk(self, path=None):
        image = self._folder / f"{len(self.disks)}.img"
        path = path or image.with_suffix("")
        self.disks.append(disk := Disk(image, path, size_mib=16_384))
        self._stack.callback(disk.destroy)
        disk.create()
        slow_drives.slow_down(self._group, path)
        return str(path)

    def links(self, method, count):
        return [
            self._clients[n % len(self._clients)].generate_presigned_url(
                f"{method}_object", Params={"Bucket": "coded", "Key": str(n)}
            )
            for n in range(count)
        ]

    def pieces(self):
        return list(self._folder.glob("*/disk-*/pieces/*/*.[234].*"))

    def has_whole_copies(self):
        return any(self._folder.glob("*/disk-*/blobs/*/*"))


def timed(work):
    began = time.monotonic()
    work()
    return time.monotonic() - began


def drop_caches():
    os.sync()
    Path("/proc/sys/vm/drop_caches").write_text("1")


def read_all(links):
    drop_caches()
    with ThreadPoolExecutor(CLIENTS) as pool:
        return timed(lambda: list(pool.map(lambda link: len(load.fetch("GET", link)), links)))


def seconds_until(condition, what):
    return timed(lambda: wait_until(lambda: time.sleep(0.5) or condition(), SECONDS_MAX, what))


def measure(region, count):
    total_bytes = count * OBJECT_BYTES
    region.first.shell("rs3gw protection set --disks 2 --yes --wait")
    writing = load.put_all(region.links("put", count), [OBJECT_BYTES] * count, CLIENTS)
    is_done = not region.has_whole_copies()
    coding = 0 if is_done else seconds_until(lambda: not region.has_whole_copies(), "all is coded")
    reading, stored = read_all(region.links("get", count)), region.pieces()
    piece_bytes = stored[0].stat().st_blocks * 512
    # So that no rebuild competes with the reads.
    maintenance = "/api/cluster/nodes/first/maintenance"
    region.first.api("POST", maintenance, {})
    for disk in region.disks[:2]:
        disk.pull()
    lost_bytes = piece_bytes * (len(stored) - len(region.pieces()))
    degraded = read_all(region.links("get", count))
    for disk in region.first.api("GET", "/api/disks/")["results"][:2]:
        Path(disk["path"]).rmdir()
        region.new_disk(Path(disk["path"]))
        region.first.api("POST", f"/api/disks/{disk['id']}/replace/", {})
    drop_caches()
    region.first.api("DELETE", maintenance)
    rebuilding = seconds_until(lambda: len(region.pieces()) >= len(stored), "all is rebuilt")

    def rate(size_bytes, seconds):
        return f"{size_bytes / seconds / 1e6:.0f} MB/s"

    return {
        "bytes on disk for each byte": f"{piece_bytes * len(stored) / total_bytes:.2f}",
        "writes, until all work is done": rate(total_bytes, writing + coding),
        "reads": rate(total_bytes, reading),
        "reads with two dead disks": f"{rate(total_bytes, degraded)} ({reading / degraded:.2f})",
        "rebuild of both, in bytes written": rate(lost_bytes, rebuilding),
    }


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--objects", type=report.positive(int), default=200, help="of 8 MiB")
    parser.add_argument("--write-docs", action="store_true")
    options = parser.parse_args()
    slow_drives.require_groups(parser)
    facts, results = report.facts(objects=options.objects), []
    for layout in LAYOUTS.values():
        with slow_drives.control_group() as group, ExitStack() as stack:
            results.append(measure(Region(stack, group, *layout), options.objects))
    rows = [[name, *(result[name] for result in results)] for name in results[0]]
    report.publish("coding", f"{facts}\n\n{report.table(['', *LAYOUTS], rows)}", options.write_docs)


if __name__ == "__main__":
    main()
