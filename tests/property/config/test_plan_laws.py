"""Laws of configurations: what a plan leads to, and in which order.

They caught: a removal without pruning, a section that was left out and emptied, a user made before
its account, a region removed before the rule that led there, and a kept field that was reset.
"""

from hypothesis import given, settings
from hypothesis import strategies as st

from rs3gw.config.core.document import SectionSchema, read_document, write_document
from rs3gw.config.core.plan import Action, make_plan, with_changes

PEOPLE = SectionSchema(
    section="people",
    noun="person",
    defaults={"account": "", "label": "", "policy": {}},
    default_to_name=frozenset({"account"}),
    kept=frozenset({"policy"}),
    fixed=frozenset({"account"}),
    refers={"account": "people"},
    permanent=frozenset({"root"}),
)
PLACES = SectionSchema(
    section="places",
    noun="place",
    defaults={"size": 1, "secret": ""},
    create_only=frozenset({"secret"}),
)
WAYS = SectionSchema(
    section="ways",
    noun="way",
    defaults={"owner": "root", "place": "", "is_open": True},
    refers={"owner": "people", "place": "places"},
)
KINDS = (PEOPLE, PLACES, WAYS)
ACCOUNTS = ("alice", "bob", "root")
# Users whose account never changes, so that any two documents can follow each other.
USERS = {"carol": "alice", "dave": "bob"}
ALL = (*ACCOUNTS, *USERS)


@st.composite
def documents(draw):
    """Draw a document in which everything that is referred to is there."""
    label = st.sampled_from(["", "x", "y"])
    accounts = {"root", *draw(st.sets(st.sampled_from(ACCOUNTS)))}
    users = {u for u in draw(st.sets(st.sampled_from(sorted(USERS)))) if USERS[u] in accounts}
    people = {name: {"label": draw(label)} for name in accounts}
    people |= {name: {"account": USERS[name], "label": draw(label)} for name in users}
    for fields in people.values():
        if draw(st.booleans()):
            fields["policy"] = draw(st.sampled_from([{}, {"a": 1}]))
    places = draw(
        st.dictionaries(st.sampled_from("pq"), st.fixed_dictionaries({"size": st.integers(1, 3)}))
    )
    ways = {}
    if places:
        way = {"owner": st.sampled_from(sorted(people)), "place": st.sampled_from(sorted(places))}
        ways = draw(
            st.dictionaries(
                st.sampled_from("vw"), st.fixed_dictionaries({**way, "is_open": st.booleans()})
            )
        )
    return read_document({"people": people, "places": places, "ways": ways}, KINDS)


def region_of(document):
    """Return a region that was made as a document says."""
    empty = {kind.section: {} for kind in KINDS}
    return with_changes(empty, make_plan(empty, document, KINDS, is_pruning=False).changes)


WANTED = documents()
CURRENT = documents().map(region_of)


@settings(max_examples=50)
@given(CURRENT, WANTED)
def test_plan_with_prune_converges_to_document(current, wanted):
    plan = make_plan(current, wanted, KINDS, is_pruning=True)
    after = with_changes(current, plan.changes)

    assert {s: set(objects) for s, objects in after.items()} == {
        s: set(o) for s, o in wanted.items()
    }
    for section, objects in wanted.items():
        for name, fields in objects.items():
            known = current[section].get(name, {})
            assert after[section][name].items() >= fields.items()
            if "policy" not in fields and known:
                assert after[section][name].get("policy") == known.get("policy")
    assert make_plan(after, wanted, KINDS, is_pruning=True).changes == ()


@settings(max_examples=50)
@given(CURRENT, WANTED, st.sampled_from(["people", "places", "ways"]))
def test_plan_without_prune_deletes_nothing_and_keeps_omitted_sections(current, wanted, left):
    del wanted[left]
    # What the other sections refer to may be in the one that is left out.
    people = {name: {**PEOPLE.defaults_of(name), "account": USERS.get(name, name)} for name in ALL}
    current = {**current, "people": {**people, **current["people"]}}
    current["places"] = {"p": {"size": 9}, "q": {"size": 9}, **current["places"]}

    plan = make_plan(current, wanted, KINDS, is_pruning=False)
    after = with_changes(current, plan.changes)

    assert all(change.action != Action.DELETE for change in plan.changes)
    assert after[left] == current[left]
    assert all(after[section].keys() >= current[section].keys() for section in current)


@settings(max_examples=50)
@given(CURRENT, WANTED)
def test_plan_never_leaves_dangling_references(current, wanted):
    for change in make_plan(current, wanted, KINDS, is_pruning=True).changes:
        current = with_changes(current, [change])
        for kind in KINDS:
            for fields in current[kind.section].values():
                assert all(fields[f] in current[other] for f, other in kind.refers.items())


@settings(max_examples=50)
@given(CURRENT, st.booleans())
def test_omitted_fields_stay_unless_the_plan_prunes(current, is_pruning):
    names_only = {section: {name: {} for name in objects} for section, objects in current.items()}
    del names_only["ways"]
    wanted = read_document(names_only, KINDS, current, is_pruning=is_pruning)

    plan = make_plan(current, wanted, KINDS, is_pruning=is_pruning)

    resettable = [f"label of person {n}" for n, one in current["people"].items() if one["label"]]
    resettable += [f"size of place {n}" for n, one in current["places"].items() if one["size"] > 1]
    reset = [f"{field} of {one}" for one in plan.changes for field in one.new_values()]
    assert sorted(reset if is_pruning else plan.unnamed) == sorted(resettable)
    assert not (plan.unnamed if is_pruning else reset)


@settings(max_examples=50)
@given(CURRENT)
def test_exported_document_yields_empty_plan(current):
    written = write_document(current, KINDS)

    assert make_plan(current, read_document(written, KINDS), KINDS, is_pruning=True).changes == ()
    assert all(
        value != kind.defaults_of(name)[field]
        for kind in KINDS
        for name, fields in written[kind.section].items()
        for field, value in fields.items()
    )
