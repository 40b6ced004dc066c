"""Who asks Vault, and who waits for it."""

from rs3gw.kms.core.secret_ledger import ASK_SECONDS_MAX, SLOW, Answer, Ledger, Step


def test_requests_wait_briefly_for_the_one_that_asks():
    ledger = Ledger()
    assert [ledger.next_step("a", now, 60) for now in (0, 1)] == [Step.ASK, Step.WAIT]
    assert {ledger.next_step(name, 2, 60).problem for name in "ab"} == {SLOW}
    assert ledger.next_step("a", ASK_SECONDS_MAX, 60) is Step.ASK


def test_outage_holds_up_one_request_at_a_time():
    ledger, away = Ledger(), Answer(0, problem="away")
    ledger.record("a", away, 60)
    assert [ledger.next_step(name, 5, 60) for name in "aab"] == [Step.ASK, away, away]


def test_revocation_replaces_a_cached_secret_and_spares_other_keys():
    ledger, revoked = Ledger(), Answer(31, problem="denied", is_revoked=True)
    ledger.record("a", Answer(0, b"secret"), 60)
    assert ledger.record("a", revoked, 60) == ledger.next_step("a", 31, 60) == revoked
    assert ledger.next_step("b", 31, 60) is Step.ASK
