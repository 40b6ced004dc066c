"""The server generates request ids; a client may only choose the trace id."""

from dataclasses import replace
from uuid import UUID

import pytest

from rs3gw.common.logs import request_ids

TRACE, SPAN = "4bf92f3577b34da6a3ce929d0e0e4736", "00f067aa0ba902b7"


@pytest.fixture(autouse=True)
def _no_request():
    request_ids.end()
    yield
    request_ids.end()


def test_valid_traceparent_is_continued_with_new_request_id():
    ids = request_ids.begin(f"00-{TRACE}-{SPAN}-01")
    assert ids.trace_id == TRACE
    assert ids.request_id != SPAN.upper()


@pytest.mark.parametrize(
    "text",
    [
        "",
        "00",
        f"00-{TRACE}-{SPAN}",
        f"00-{TRACE}-{SPAN}-01-more",
        f"00-{TRACE}-{SPAN}-01\n",
        f"01-{TRACE}-{SPAN}-01",
        f"00-{TRACE.upper()}-{SPAN}-01",
        f"00-{'0' * 32}-{SPAN}-01",
        f"00-{TRACE}-{'0' * 16}-01",
        f"00-{TRACE[:-1]}\u0661-{SPAN}-01",
        f"00-{TRACE}-{SPAN}-01," * 1000,
    ],
)
def test_invalid_traceparent_starts_new_trace(text):
    ids = request_ids.begin(text)
    assert ids.trace_id != TRACE
    assert ids.trace_id.endswith(ids.request_id.lower())
    request_ids.resume(text)
    assert request_ids.current() == ids


def test_request_ids_propagate_to_another_node():
    ids = request_ids.begin(f"00-{TRACE}-{SPAN}-01")
    told = request_ids.trace_parent()
    request_ids.begin()
    request_ids.resume(told)
    assert request_ids.current() == request_ids.RequestIds(ids.request_id, ids.trace_id)


def test_each_batch_of_a_task_has_its_own_id_in_one_trace():
    run = request_ids.begin(task="drain")
    request_ids.begin_batch()
    first = request_ids.current()
    request_ids.begin_batch()
    assert len({run.request_id, first.request_id, request_ids.current().request_id}) == 3
    assert replace(first, request_id=run.request_id) == run


@pytest.mark.parametrize("parent", ["", f"00-{TRACE}-{SPAN}-01"])
def test_event_carries_its_request_id(parent):
    ids = request_ids.begin(parent)
    event_id = request_ids.new_event_id()
    assert str(UUID(event_id)) == event_id
    assert request_ids.request_id_of_event(event_id) == ids.request_id
    assert request_ids.trace_id_of_event(event_id) == ("" if parent else ids.trace_id)


def test_events_outside_request_get_new_ids():
    assert request_ids.trace_parent() == ""
    assert request_ids.new_event_id() != request_ids.new_event_id()
