"""Who asks Vault, and who waits for it."""

import pytest

from rs3gw.kms.core.secret_ledger import ASK_SECONDS_MAX, SLOW, Answer, Ledger, Step

A, B, C = ((vault_key, "id", "version") for vault_key in "abc")
AWAY = Answer(0, problem="away", is_away=True)


def test_requests_wait_briefly_for_the_one_that_asks():
    ledger = Ledger()
    assert [ledger.next_step(A, now, 60) for now in (0, 1)] == [Step.ASK, Step.WAIT]
    assert ledger.next_step(A, 2, 60).problem == SLOW
    assert ledger.next_step(A, ASK_SECONDS_MAX, 60) is Step.ASK


def test_one_hanging_key_spares_the_others_and_two_do_not():
    ledger = Ledger()
    assert ledger.next_step(A, 0, 60) is ledger.next_step(B, 2, 60) is Step.ASK
    assert ledger.next_step(C, 4, 60).problem == SLOW


@pytest.mark.parametrize("failure", [AWAY, Answer(0, problem="rate limit")])
def test_failure_stays_with_its_key(failure):
    ledger = Ledger()
    ledger.record(A, failure, 60)
    assert [ledger.next_step(name, 0.5, 60) for name in (A, B)] == [failure, Step.ASK]


def test_outage_holds_up_one_request_at_a_time_until_vault_answers():
    ledger = Ledger()
    ledger.record(A, AWAY, 60), ledger.record(B, AWAY, 60)
    assert [ledger.next_step(name, 5, 60) for name in (A, A, C)] == [Step.ASK, AWAY, AWAY]
    ledger.record(A, Answer(5, b"secret"), 60)
    assert ledger.next_step(B, 5, 60) is ledger.next_step(C, 5, 60) is Step.ASK


def test_revocation_replaces_a_cached_secret_and_spares_other_keys():
    ledger, revoked = Ledger(), Answer(31, problem="denied", is_revoked=True)
    ledger.record(A, Answer(0, b"secret"), 60)
    assert ledger.record(A, revoked, 60) == ledger.next_step(A, 31, 60) == revoked
    assert ledger.next_step(B, 31, 60) is Step.ASK
