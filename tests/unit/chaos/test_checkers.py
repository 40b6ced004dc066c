"""The chaos checkers detect every kind of violation and pass a valid history."""

import pytest

from tests.faults.chaos.checkers import (
    BODY_OUT_OF_REACH,
    KeyOrder,
    all_accepted,
    all_read,
    all_refused,
    bodies_certify,
    enough_nodes_have_it,
    finals_are_explained,
    nodes_agree,
    reads_go_forward,
    reads_see_all_writes,
    refused_writes_stay_away,
    versions_are_made_once,
    write_gap_seconds,
)
from tests.faults.chaos.history import FAILED, UNKNOWN, doubted
from tests.unit.chaos.histories import delete, put, read, shows, shows_versions

ALL = (0, 1, 2)


def everywhere(value=""):
    return [shows(node, value) for node in ALL]


def finals(history, value, *, is_strong):
    return finals_are_explained(history, everywhere(value), is_strong=is_strong)


class TestFinals:
    @pytest.mark.parametrize("is_strong", [True, False])
    def test_checker_accepts_last_write_as_final_value(self, is_strong):
        history = [put("v1", 0, 0, 1), put("v2", 0, 2, 3)]
        assert finals(history, "v2", is_strong=is_strong) == []

    @pytest.mark.parametrize("is_strong", [True, False])
    def test_checker_reports_missing_write_as_lost(self, is_strong):
        broken = finals([put("v1", 0, 0, 1)], "", is_strong=is_strong)
        assert len(broken) == 3
        assert all(text.startswith("lost:") for text in broken)

    @pytest.mark.parametrize("is_strong", [True, False])
    def test_checker_reports_overwritten_final_value_as_lost_update(self, is_strong):
        history = [put("v1", 0, 0, 1), put("v2", 0, 2, 3)]
        broken = finals(history, "v1", is_strong=is_strong)
        assert broken[0].startswith("lost update:")

    @pytest.mark.parametrize("is_strong", [True, False])
    def test_checker_reports_deleted_value_that_reappears(self, is_strong):
        history = [put("v1", 0, 0, 1), delete(0, 2, 3)]
        broken = finals(history, "v1", is_strong=is_strong)
        assert broken[0].startswith("came back:")
        assert finals(history, "", is_strong=is_strong) == []

    def test_checker_orders_only_causally_related_writes_in_async_mode(self):
        history = [put("v1", 0, 0, 1), put("v2", 1, 2, 3)]
        assert finals(history, "v1", is_strong=False) == []
        assert finals(history, "v1", is_strong=True) != []

    def test_checker_treats_read_as_causal_dependency(self):
        history = [put("v1", 0, 0, 1), read("v1", 1, 2, 3), put("v2", 1, 4, 5)]
        assert finals(history, "v1", is_strong=False) != []
        assert finals(history, "v2", is_strong=False) == []

    def test_causality_is_transitive_across_nodes(self):
        history = [
            put("v1", 0, 0, 1), read("v1", 1, 2, 3), put("v2", 1, 4, 5),
            read("v2", 2, 6, 7), delete(2, 8, 9),
        ]  # fmt: skip
        assert finals(history, "v1", is_strong=False)[0].startswith("came back:")

    def test_checker_accepts_either_concurrent_write_as_winner(self):
        history = [put("v1", 0, 0, 5), put("v2", 1, 1, 4)]
        for value in ("v1", "v2"):
            assert finals(history, value, is_strong=True) == []
        assert finals(history, "", is_strong=True) != []

    def test_checker_accepts_indeterminate_write_as_applied_or_not(self):
        history = [put("v1", 0, 0, 1), put("v2", 0, 2, 3, outcome=UNKNOWN)]
        for value in ("v1", "v2"):
            assert finals(history, value, is_strong=True) == []

    def test_checker_lets_indeterminate_write_win_but_not_overwritten_confirmed_one(self):
        history = [put("v1", 0, 0, 1, outcome=UNKNOWN), put("v2", 0, 2, 3), put("v3", 0, 4, 5)]
        assert finals(history, "v2", is_strong=True) != []
        assert finals(history, "v1", is_strong=True) == []

    def test_checker_reports_final_state_caused_by_refused_delete(self):
        history = [put("v1", 0, 0, 1), delete(0, 2, 3, outcome=FAILED)]
        assert finals(history, "", is_strong=True) != []

    def test_checker_treats_writes_acknowledged_by_lost_disk_as_indeterminate(self):
        history = [put("v1", 0, 0, 1), put("v2", 1, 0, 1)]
        assert finals(doubted(history, 0), "v2", is_strong=False) == []
        assert finals(doubted(history, 0), "", is_strong=False) != []


class TestAgreement:
    def test_identical_nodes_pass_agreement_check(self):
        assert nodes_agree(everywhere("v1")) == []

    @pytest.mark.parametrize(
        "other",
        [
            shows(2, "v2"),
            shows(2),
            shows(2, "v1", etag="another"),
            shows(2, "v1", metadata=(("x-amz-meta-a", "b"),)),
            shows(2, "v1", modified="later"),
        ],
        ids=["value", "absence", "tag", "metadata", "date"],
    )
    def test_diverging_node_is_reported(self, other):
        assert nodes_agree([shows(0, "v1"), shows(1, "v1"), other]) != []

    def test_checker_reports_listed_but_unreadable_key(self):
        assert nodes_agree([shows(0, "v1", note="404")]) != []

    def test_checker_reports_version_lists_that_differ_between_nodes(self):
        assert nodes_agree([shows_versions(0, "a", "b"), shows_versions(1, "b", "a")]) != []
        assert nodes_agree([shows_versions(0, "a", "b"), shows_versions(1, "a")]) != []


class TestMajority:
    history = (put("v1", 0, 0, 1), put("v2", 1, 2, 3))

    def test_checker_accepts_write_missing_on_minority(self):
        shown = [shows(0, "v2"), shows(1, "v2"), shows(2, "v1")]
        assert enough_nodes_have_it(self.history, shown, missing_max=1) == []

    def test_write_missing_on_majority_is_reported(self):
        shown = [shows(0, "v1"), shows(1, "v2"), shows(2)]
        assert enough_nodes_have_it(self.history, shown, missing_max=1) != []

    def test_sync_write_missing_on_any_node_is_reported(self):
        shown = [shows(0, "v2"), shows(1, "v2"), shows(2, "v1")]
        assert enough_nodes_have_it(self.history, shown, missing_max=0) != []

    def test_durability_check_accepts_write_replaced_by_later_one(self):
        assert enough_nodes_have_it(self.history, everywhere("v2"), missing_max=0) == []

    def test_checker_reports_deleted_value_still_present_on_majority(self):
        history = [put("v1", 0, 0, 1), delete(0, 2, 3)]
        shown = [shows(0), shows(1, "v1"), shows(2, "v1")]
        assert enough_nodes_have_it(history, shown, missing_max=1) != []


class TestReads:
    def test_non_monotonic_read_is_reported(self):
        history = [
            put("v1", 0, 0, 1), put("v2", 0, 2, 3), read("v2", 1, 4, 5), read("v1", 1, 6, 7),
        ]  # fmt: skip
        assert reads_go_forward(history, is_strong=False) != []
        assert reads_go_forward(history[:3], is_strong=False) == []

    def test_read_your_writes_violation_is_reported(self):
        history = [put("v1", 0, 0, 1), read("", 0, 2, 3)]
        assert reads_go_forward(history, is_strong=False) != []
        assert reads_go_forward(history, is_strong=False, but=[0]) == []

    def test_stale_read_on_other_node_fails_only_global_check(self):
        history = [put("v1", 0, 0, 1), read("", 1, 2, 3)]
        assert reads_go_forward(history, is_strong=True) == []
        assert reads_go_forward(history, is_strong=True, is_global=True) != []

    def test_checker_accepts_missing_key_during_concurrent_delete(self):
        history = [put("v1", 0, 0, 1), delete(1, 2, 9), read("", 0, 3, 4)]
        assert reads_go_forward(history, is_strong=False) == []

    def test_checker_reports_key_missing_before_its_delete_began(self):
        history = [put("v1", 0, 0, 1), read("", 0, 2, 3), delete(1, 4, 5)]
        assert reads_go_forward(history, is_strong=False) != []

    def test_checker_reports_body_that_was_never_written(self):
        assert bodies_certify([read("v1", 0, 0, 1)]) == []
        assert bodies_certify([read("", 0, 0, 1, note="9 bytes")]) != []


class TestRefused:
    @pytest.mark.parametrize("evidence", ["a read", "the end"])
    def test_checker_reports_refused_write_that_became_visible(self, evidence):
        history = [put("v1", 0, 0, 1, outcome=FAILED, status=503)]
        seen = [read("v1", 1, 2, 3)] if evidence == "a read" else []
        shown = [] if seen else everywhere("v1")
        assert refused_writes_stay_away([*history, *seen], shown) != []
        assert refused_writes_stay_away(history, everywhere()) == []


class TestVersions:
    def test_checker_accepts_one_version_per_write(self):
        history = [put("v1", 0, 0, 1, version="a"), put("v2", 0, 2, 3, version="b")]
        assert versions_are_made_once(history, [shows_versions(0, "b", "a")]) == []

    def test_duplicated_write_is_reported(self):
        history = [put("v1", 0, 0, 1, version="a")]
        assert versions_are_made_once(history, [shows_versions(0, "a", "a")]) != []
        assert versions_are_made_once(history, [shows_versions(0, "a", "other")]) != []

    def test_lost_version_is_reported(self):
        history = [put("v1", 0, 0, 1, version="a")]
        assert versions_are_made_once(history, [shows_versions(0)]) != []

    def test_checker_allows_at_most_one_version_per_indeterminate_write(self):
        history = [put("v1", 0, 0, 1, outcome=UNKNOWN)]
        assert versions_are_made_once(history, [shows_versions(0, "a")]) == []
        assert versions_are_made_once(history, [shows_versions(0, "a", "b")]) != []


class TestTables:
    refused = put("v1", 0, 1, 2, outcome=FAILED, status=503)

    def test_all_refused_check_fails_if_a_write_was_accepted(self):
        assert all_refused([self.refused], [0], 0, 9) == []
        assert all_refused([self.refused, put("v2", 0, 3, 4)], [0], 0, 9) != []
        assert all_refused([put("v2", 0, 3, 4, outcome=UNKNOWN, status=503)], [0], 0, 9) != []

    def test_all_accepted_check_fails_if_a_write_was_refused(self):
        assert all_accepted([put("v2", 0, 3, 4)], [0], 0, 9) == []
        assert all_accepted([self.refused], [0], 0, 9) != []

    @pytest.mark.parametrize("holds", [all_refused, all_accepted, all_read])
    def test_availability_checks_fail_for_node_that_got_no_requests(self, holds):
        assert holds([], [0], 0, 9) != []

    def test_failed_reads_are_reported(self):
        assert all_read([read("v1", 0, 1, 2)], [0], 0, 9) == []
        assert all_read([read("v1", 0, 1, 2, outcome=FAILED)], [0], 0, 9) != []

    def test_read_check_accepts_unreachable_body_only_when_allowed(self):
        far = read("", 0, 1, 2, outcome=FAILED, status=503, note=BODY_OUT_OF_REACH)
        assert all_read([far], [0], 0, 9) != []
        assert all_read([far], [0], 0, 9, lacks_bodies=True) == []

    def test_write_gap_is_longest_time_without_write(self):
        history = [put("v1", 0, 0, 1), put("v2", 0, 4, 5), put("v3", 0, 5, 6)]
        assert write_gap_seconds(history, [0], 1.5) == 3.5
        assert write_gap_seconds(history, [1], 1.5) == float("inf")


def test_write_order_of_key_is_transitive():
    first, second = put("v1", 0, 0, 1), put("v2", 1, 4, 5)
    third = put("v3", 2, 8, 9)
    ops = [first, read("v1", 1, 2, 3), second, read("v2", 2, 6, 7), third]
    order = KeyOrder(ops, is_strong=False)
    assert order.is_before(first, third)
    assert not order.is_before(third, first)


def test_read_before_a_fault_must_see_the_writes_of_all_nodes():
    history = [put("a", 0, 1, 2), put("b", 1, 3, 4), read("a", 0, 5, 6)]
    assert reads_see_all_writes(history, until=7)
    assert not reads_see_all_writes(history, until=5.5)


def test_read_before_a_fault_may_show_a_delete_that_is_answered_later():
    history = [put("a", 0, 1, 2), delete(1, 3, 9), read("", 2, 4, 5)]
    assert not reads_see_all_writes(history, until=6)
