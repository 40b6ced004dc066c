"""Where the chaos tests are, and the page that has their results."""

from pathlib import Path

HERE = Path(__file__).parent
PAGE = HERE.parents[2] / "docs/internals/failure-tests.md"
