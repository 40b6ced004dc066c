"""Takes the pictures of the demo and its mirror: `python -m tests.tools.readme_pictures`.

It starts a demo. With `--dir .demo` it uses one that is running.
"""

import argparse
from pathlib import Path

from playwright.sync_api import sync_playwright

from rs3gw.server.devcluster import state
from tests.helpers.nodes.cluster import ROOT
from tests.helpers.nodes.demo import Demo

CHROMIUM = "/usr/bin/chromium"
FLAGS = [
    "--no-sandbox",
    "--disable-gpu",
    "--disable-background-networking",
    "--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1",
]
TIMEOUT_MS = 120_000


def save(page, name, *schemes):
    for scheme in schemes:
        page.emulate_media(color_scheme=scheme)
        page.screenshot(path=ROOT / f"docs/screenshots/{name}-{scheme}.png", animations="disabled")


def take_pictures(directory):
    cluster = state.load(directory.resolve())
    admin_url = cluster["nodes"][0]["admin_url"]
    with sync_playwright() as playwright:
        browser = playwright.chromium.launch(executable_path=CHROMIUM, args=FLAGS)
        page = browser.new_page(viewport={"width": 1280, "height": 720})
        page.set_default_timeout(TIMEOUT_MS)
        page.goto(admin_url)
        page.fill("[name=username]", cluster["admin_user"])
        page.fill("[name=password]", cluster["admin_password"])
        page.press("[name=password]", "Enter")
        page.locator(".verdict.tone-ok", has_text="has been copied").wait_for()
        page.reload()  # A link that was late at the start has left its section open.
        save(page, "demo", "light", "dark")
        for name in ("mirrors", "failover"):
            page.goto(f"{admin_url}{name}/")
            save(page, name, "light")
        page.goto(f"{admin_url}?checklist=open#checklist")
        save(page, "checklist", "light")
        browser.close()


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--dir", type=Path, help="the directory of a running demo")
    if directory := parser.parse_args().dir:
        take_pictures(directory)
        return
    with Demo() as demo:
        take_pictures(demo.directory)


if __name__ == "__main__":
    main()
