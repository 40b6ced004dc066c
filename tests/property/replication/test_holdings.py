"""The census keeps any files of a body, and never counts them better than trying all failures."""

from hypothesis import given
from hypothesis import strategies as st

from rs3gw.bodies.core import holdings
from rs3gw.storage.core.pieces import Piece
from tests.simulation.bodies.with_pieces.true_protection import Found, failures_to_lose

NODES = st.sampled_from("abc")
PIECES = st.builds(Piece, st.sampled_from((1, 2, 2, 4)), st.integers(0, 5))
HOLDINGS = st.dictionaries(PIECES, st.integers(0, 2), min_size=1).map(holdings.holding_of)
HELD = st.dictionaries(NODES, HOLDINGS)


def truth(held, live):
    disks = ((node, n, disk) for node in live for n, disk in enumerate(held.get(node, ())))
    files = [Found(node, (node, n), piece) for node, n, disk in disks for piece in disk]
    return failures_to_lose(files, "disk"), failures_to_lose(files, "node")


@given(held=HELD, size_bytes=st.integers(1, 2**40))
def test_rows_and_reports_give_the_holdings_back(held, size_bytes):
    assert holdings.from_row(*holdings.to_row(held)) == held
    for holding in held.values():
        assert holdings.from_report(holdings.to_report(size_bytes, holding)) == (
            size_bytes,
            holding,
        )


@given(held=HELD, live=st.frozensets(NODES))
def test_count_is_never_better_than_the_truth(held, live):
    disks, nodes = holdings.failures_to_lose(holdings.group_of(held), live)
    true_disks, true_nodes = truth(held, live)
    assert disks <= true_disks and nodes <= true_nodes


@given(k=st.integers(1, 4), slots=st.lists(NODES, max_size=8), live=st.frozensets(NODES))
def test_count_is_exact_for_different_pieces_on_different_disks(k, slots, live):
    held = {a: tuple((Piece(k, n),) for n, b in enumerate(slots) if a == b) for a in slots}
    assert holdings.failures_to_lose(holdings.group_of(held), live) == truth(held, live)


@given(held=HELD, node_copies=st.integers(1, 3))
def test_loss_of_one_file_lowers_the_strength_by_one_at_most(held, node_copies):
    group = holdings.group_of(held)
    before = holdings.copies_in(group, held, 3, node_copies)
    for word in group:
        assert before - holdings.copies_in(group - {word}, held, 3, node_copies) in (0, 1)
