"""The generated parts of the manual say what the code declares."""

import re

import pytest
from django.urls import URLResolver

from cluster.peer.serving import PATH_PREFIX
from rs3gw import peer_urls
from tests.helpers.setting_names import text_of
from tests.tools.docs import metrics, settings
from tests.tools.docs.declarations import Source
from tests.tools.docs.generated_parts import stale_pages


def test_generated_parts_are_up_to_date():
    assert [page.name for page in stale_pages()] == [], "write them with: make docs"


def test_only_the_marked_part_of_a_stale_page_is_rewritten(tmp_path):
    page = tmp_path / "page.md"
    page.write_text("above\n<!-- generated: settings mail -->\noutdated\n<!-- end -->\nbelow\n")

    text = stale_pages(tmp_path)[page]

    assert re.findall("above|outdated|RS3GW_SMTP_URL|below", text) == [
        "above",
        "RS3GW_SMTP_URL",
        "below",
    ]


def test_part_without_an_end_does_not_swallow_the_text_after_it(tmp_path):
    (tmp_path / "page.md").write_text(
        "<!-- generated: settings mail -->\ntext\n" * 2 + "<!-- end -->\n"
    )
    with pytest.raises(ValueError, match="close each generated part"):
        stale_pages(tmp_path)


def rows_of_settings(code):
    return settings.rows_by_section(Source("settings.py", f"# --- node ---\n{code}"))["node"]


def test_default_and_range_of_a_setting_come_from_its_call():
    code = '#: A wait.\nWAIT = envduration("WAIT", 2 * 3600, minimum=0.5, maximum=86_400)'
    assert rows_of_settings(code) == [["`WAIT`", "`2h`", "0.5s to 1d", "A wait."]]


@pytest.mark.parametrize(
    ("code", "advice"),
    [('A = envstr("A")', "describe A"), ('#: Text.\nA = envstr("A", host())', "Default:")],
)
def test_setting_that_cannot_be_documented_says_what_it_lacks(code, advice):
    with pytest.raises(ValueError, match=advice):
        rows_of_settings(code)


def test_counter_is_listed_under_the_name_that_prometheus_sees():
    code = 'names = ["a", "b"]\nCounterMetricFamily("rs3gw_runs", "Runs.", labels=names)'
    rows = list(metrics.rows_of(Source("runs.py", code)))
    assert rows == [["`rs3gw_runs_total`", "counter", "`a`, `b`", "Runs."]]


def served_paths(patterns, prefix="/"):
    for one in patterns:
        path = f"{prefix}{one.pattern}"
        if isinstance(one, URLResolver):
            yield from served_paths(one.url_patterns, path)
        else:
            yield path.removeprefix(PATH_PREFIX).partition("<")[0]


def test_wire_protocol_lists_every_path_of_the_cluster_port():
    page = text_of("docs/internals/wire-protocol.md")
    listed = re.findall(r"^\| `(?:GET|PUT|POST|DELETE) ([\w/-]+)", page, re.MULTILINE)
    assert set(served_paths(peer_urls.urlpatterns)) == set(listed)
