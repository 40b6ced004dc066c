"""A bucket is deleted and another account takes its name, before the standby hears of either."""

import pytest

from replication.log.core.batch_encoding import ItemResult
from replication.regions.gate.batches import Gate
from rs3gw.storage import selectors
from tests.integration.replication.regions.mirrors.mirrored_regions import (
    EU,
    US,
    fail_over,
    findings,
    mirror,
    repair,
    work,
)


@pytest.fixture(params=[US, EU])
def sites(request, regions):
    """Return the main site, where bob has taken the name `files`, and its standby."""
    main, standby = regions
    assert main.put("files") == main.put("files/a", "of alice") == 200
    mirror(main, standby)
    if request.param == EU:
        fail_over(main, standby)
        main, standby = standby, main
    assert main.delete("files/a") == main.delete("files") == 204
    assert main.put("files", account="bob") == 200
    return main, standby


def test_late_copy_of_the_deleted_bucket_brings_no_advice_to_delete_the_new_one(sites):
    main, standby = sites
    standby.rest("POST", "jobs/", {"kind": "resync", "region": main.region})
    work(standby)
    assert "name is taken" not in findings(main)
    assert main.get("files/a", "bob") == 404


def test_deletes_that_the_new_bucket_has_overtaken_are_not_refused(sites, monkeypatch):
    main, standby = sites
    admit = Gate.admit

    def delay_deletes(gate, event):
        if event.key:
            return ItemResult(actor=event.actor, seq=event.seq, code="retry", reason="busy")
        return admit(gate, event)

    with monkeypatch.context() as patch:
        patch.setattr(Gate, "admit", delay_deletes)
        work(main, standby)
        repair(main, standby)
    assert "ListBucketResult" in str(standby.get("files", "bob"))
    work(main, standby)
    assert "name is taken" not in findings(standby)
    assert standby.get("files/a", "bob") == 404


def test_standby_keeps_no_copy_of_a_bucket_that_was_deleted_at_once(sites):
    main, standby = sites
    assert main.delete("files", account="bob") == 204
    work(main, standby)
    repair(main, standby, rounds=2)
    assert standby.get("files", "bob") == 404
    assert "files" not in findings(main) + findings(standby)


def test_changes_of_a_deleted_bucket_that_the_standby_never_had_are_not_refused(
    regions, monkeypatch
):
    main, standby = regions
    mirror(main, standby)
    assert main.put("files") == main.put("files/a", "of alice") == 200
    with main.entered():
        deleted = str(selectors.find_bucket("files").incarnation)
    admit = Gate.admit

    def delay_the_deleted_bucket(gate, event):
        if event.bucket_incarnation == deleted:
            return ItemResult(actor=event.actor, seq=event.seq, code="retry", reason="busy")
        return admit(gate, event)

    with monkeypatch.context() as patch:
        patch.setattr(Gate, "admit", delay_the_deleted_bucket)
        work(main, standby)
        assert main.delete("files/a") == main.delete("files") == 204
        assert main.put("files", account="bob") == main.put("files/b", "b", account="bob") == 200
        work(main, standby)
        repair(main, standby)
    assert "ListBucketResult" in str(standby.get("files", "bob"))
    work(main, standby)
    assert "name is taken" not in findings(standby) + findings(main)
    assert standby.get("files/a", "bob") == 404
