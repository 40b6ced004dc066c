"""An import never replaces client writes; everything else converges to the source."""

from hypothesis import given
from hypothesis import strategies as st

from rs3gw.importing.core.import_plan import (
    ListedVersion,
    LocalKeyState,
    Step,
    missing_versions,
    next_step,
)

KEY = "k"
TAGS = ["a" * 32, "b" * 32, "c" * 32]
EVENTS = st.lists(
    st.one_of(
        st.tuples(st.just("there"), st.sampled_from(TAGS)),
        st.tuples(st.just("here"), st.sampled_from([*TAGS, ""])),
        st.tuples(st.just("walk"), st.just("")),
    ),
    max_size=12,
)


def listed(tag, version=""):
    return ListedVersion(key=KEY, tag=tag, size_bytes=1, version_id=version)


@given(EVENTS)
def test_import_keeps_client_writes_and_fetches_the_rest(events):
    """Kills: comparing tags only, taking a delete for nothing, keeping what was imported once."""
    there, held, written_here = TAGS[0], None, None
    for kind, tag in [*events, ("walk", "")]:
        if kind == "there":
            there = tag
        elif kind == "here":
            held = written_here = LocalKeyState(tag=tag, is_deleted=not tag)
        elif next_step(listed(there), held) is Step.FETCH:
            held = LocalKeyState(tag=there, mark=listed(there).mark)
    assert held == (written_here or LocalKeyState(tag=there, mark=listed(there).mark))


@given(st.lists(st.sampled_from(TAGS), min_size=1, max_size=8), st.data())
def test_interrupted_import_fetches_versions_once_and_in_order(tags, data):
    there = [listed(tag, str(place)) for place, tag in enumerate(tags)]
    here = []
    for _ in range(len(tags) + 1):
        held = LocalKeyState(tag=here[-1].tag, mark=here[-1].mark) if here else None
        _, wanted = missing_versions(there, held, [one.mark for one in here])
        here += wanted[: data.draw(st.integers(1, len(tags)))]
    assert here == there
    assert missing_versions(there, LocalKeyState(tag="x"), [one.mark for one in there]) == (
        Step.SAME,
        (),
    )
    assert missing_versions(there, LocalKeyState(tag="x"), []) == (Step.WRITTEN_HERE, ())
