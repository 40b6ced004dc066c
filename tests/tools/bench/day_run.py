"""Measures a day of two sites at one size. Django must be set up before this is imported."""

import ctypes
import gc
import re
import sys
import time
from pathlib import Path
from unittest import mock

from django.contrib.auth import get_user_model
from django.test import Client

from rs3gw.common import clock
from rs3gw.common.background_tasks import declarations
from rs3gw.console import page_catalog
from tests.simulation.regions.day.cost_meter import Meter
from tests.simulation.regions.day.two_sites import BUCKETS, Plan, two_sites

DAY = {"periods": 24, "rounds": 6, "main_nodes": 1}
DAY |= {"sharing": 10, "bodies_per_file": 100, "percent_under_rules": 20}
_BUCKET_LINK = re.compile(r'href="(/admin/[^"?]*\?bucket=\w+)"')


def measure(directory, objects, changes):
    meter = Meter(is_precise=False)
    with two_sites(Plan(objects=objects, changes=changes, **DAY), directory, meter) as sites:
        # The first request for a page loads its code.
        _page_seconds(sites.main)
        _say("the sites are mirrored")
        sites.set_up(_say)
        found = {"set_up": meter.costs}
        _forget_peak_memory()
        found["first_memory_bytes"] = _peak_memory_bytes()
        meter.begin()
        sites.pass_day()
        _say("the day has passed")
        found["before_seconds"], found["pause_seconds"] = sites.fail_over()
        found["memory_bytes"] = _peak_memory_bytes()
        scheduled = {task.name: {} for task in declarations.load_all() if task.schedule}
        found["costs"] = scheduled | meter.costs
        _say("the standby has taken over")
        # Some pages work for a limited time, and then show their progress.
        began, simulated = time.process_time(), clock.monotonic
        with mock.patch.object(
            clock, "monotonic", lambda: simulated() + time.process_time() - began
        ):
            pages = [*_page_seconds(sites.main), *_page_seconds(sites.standby)]
        found["pages"] = dict(sorted(pages))
    return found


def _say(text):
    sys.stderr.write(f"{time.process_time():6.0f} s of processor time: {text}\n")


def _forget_peak_memory():
    gc.collect()
    ctypes.CDLL(None).malloc_trim(0)
    Path("/proc/self/clear_refs").write_text("5")


def _peak_memory_bytes():
    return 1024 * int(re.search(r"VmHWM:\s*(\d+)", Path("/proc/self/status").read_text())[1])


def _page_seconds(node):
    """Open the pages that *All pages* lists, and those of each bucket."""
    urls = [page.url for page in page_catalog.all_pages() if page.url.startswith("/admin/")]
    urls += [f"/admin/buckets/browse/?bucket={bucket}" for bucket in BUCKETS]
    client, found = Client(), []
    with node.entered():
        client.force_login(get_user_model().objects.get(username=f"admin-{node.name}"))
        for url in urls:
            began = time.process_time()
            text = client.get(url).getvalue().decode(errors="replace")
            found.append((url, time.process_time() - began))
            links = {link for link in _BUCKET_LINK.findall(text) if "download" not in link}
            urls += sorted(links.difference(urls))
    return found
