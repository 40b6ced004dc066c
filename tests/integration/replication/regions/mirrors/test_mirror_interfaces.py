"""Mirrors on the command line, in the admin and in the configuration file."""

import io
import re

import pytest
from django.contrib.auth import get_user_model
from django.test import Client

from rs3gw.audit.models import AuditEntry
from rs3gw.config import services as config
from tests.helpers.command_lines import call_rs3gw
from tests.integration.replication.regions.mirrors.mirrored_regions import EU, US, mirror, work


def run(region, *words):
    with region.entered():
        call_rs3gw("mirror", *words, stdout=(output := io.StringIO()))
    return output.getvalue()


def apply(region, document, *, is_pruning=False):
    with region.entered():
        plan = config.plan(document, is_pruning=is_pruning)
        config.apply(plan, secret_of=lambda _: None, author="test")
    return plan


class Browser:
    def __init__(self, region):
        self._region, self._client = region, Client()
        with region.entered():
            self._client.force_login(get_user_model().objects.get(is_superuser=True))

    def open(self, path, form=None):
        """Return the page that a path leads to; with `form`, post it."""
        send = self._client.get if form is None else self._client.post
        with self._region.entered():
            response = send(f"/admin/mirrors/{path}", form, follow=True)
        assert response.status_code == 200
        return response.text


def test_invite_prints_the_command_for_the_other_region(new_region):
    us, eu = new_region(US), new_region(EU)
    us.put("photos")
    us.put("tmp-1")
    assert "rs3gw mirror invite" in run(us)

    command = run(us, "invite", "--exclude", "tmp-*,scratch").splitlines()[-1]
    assert "active" in run(eu, *command.split()[2:])
    work(us, eu)

    assert "1 of 1 copied\n  Left out (1): tmp-1" in run(us)
    assert "0 of 0 copied" in run(us, "leave-out", EU, "photos")
    run(eu, "end", US)
    with us.entered():
        entries = AuditEntry.objects.filter(who=f"region {EU}").order_by("number")
        assert [entry.action for entry in entries] == ["accepted the mirror", "ended the mirror"]


def test_mirror_is_offered_accepted_edited_and_ended_in_admin(new_region):
    us, eu = new_region(US), new_region(EU)
    for region in (us, eu):
        region.put("taken")
    us.put("photos")
    origin, standby = Browser(us), Browser(eu)
    assert "Mirror this region" in origin.open("")
    terms = {"region": "(new)", "writes": "main"}
    assert "is not a pattern" in origin.open("new/", {**terms, "exclude": "A"})

    command = re.search(r"rs3gw mirror join [\w-]+", origin.open("new/", terms))[0]
    assert "Waiting for the other region" in origin.open("")
    offer = standby.open("join/", {"token": command})
    assert "its admins are admins here" in offer
    assert "another bucket named taken" in offer
    offer_id = re.search(r'name="offer_id" value="(\w+)"', offer)[1]
    standby.open(f"{US}/accept/", {"offer_id": offer_id})
    work(us, eu)

    assert "1 of 2" in origin.open("")
    assert "1 of 1" in origin.open(f"{EU}/change/", {"writes": "main", "exclude": "taken"})
    origin.open(f"{EU}/change/", {"writes": "both", "exclude": "taken"})
    new_terms = standby.open(f"{US}/accept/")
    assert "Until now: all buckets except taken, and only the main region takes" in new_terms
    assert "Offered: all buckets except taken, and both regions take" in new_terms
    assert "Ended the mirror" in origin.open(f"{EU}/end/", {})


def test_config_file_accepts_mirror_offer_only_with_matching_terms(regions):
    us, eu = regions
    offering = {"mirrors": {EU: {"exclude": ["tmp-*"]}}}
    accepting = {"mirrors": {US: {"origin": US, "exclude": ["tmp-*"]}}}
    apply(us, offering)
    assert apply(us, offering).changes == ()
    with pytest.raises(config.ApplyStopped, match="has not offered a mirror with these terms"):
        apply(eu, {"mirrors": {US: {"origin": US}}})

    apply(eu, accepting)

    assert us.api("GET", "config/")["mirrors"] == offering["mirrors"]
    assert eu.api("GET", "config/")["mirrors"] == accepting["mirrors"]
    apply(us, {"mirrors": {}}, is_pruning=True)
    assert eu.api("GET", "mirrors/")["count"] == 0


def test_config_pruning_keeps_mirror_rules_and_replica_buckets(regions):
    us, eu = regions
    us.put("photos")
    us.put("logs")
    named = {"bucket": "logs", "region": EU, "forwards": False, "encryption": False}
    earlier = {"rules": {"earlier": named}}
    apply(us, earlier)
    mirror(us, eu)

    plan = apply(us, earlier, is_pruning=True)

    assert plan.changes == ()
    assert "decides forwards, encryption" in plan.warnings[0]
    assert apply(us, {"rules": {}}, is_pruning=True).changes == ()
    assert apply(eu, {"buckets": {}}, is_pruning=True).changes == ()
    assert list(us.api("GET", "config/")["rules"]) == ["earlier"]
