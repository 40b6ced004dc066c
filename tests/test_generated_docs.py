"""The generated parts of the manual say what the code declares."""

from tests.docs.generated_parts import stale_pages


def test_generated_parts_are_up_to_date():
    assert [page.name for page in stale_pages()] == [], "write them with: make docs"
