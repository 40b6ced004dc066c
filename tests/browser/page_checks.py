"""Take screenshots of a page, and measure its overflow."""

import os
from pathlib import Path

SHOTS = os.environ.get("SCREENSHOTS_DIR", "")


def shoot(page, name):
    """Save a screenshot for review, if screenshots were requested."""
    if SHOTS:
        Path(SHOTS).mkdir(parents=True, exist_ok=True)
        page.screenshot(path=f"{SHOTS}/{name}.png", full_page=True)


def overflow(page):
    return page.evaluate("document.documentElement.scrollWidth - window.innerWidth")
