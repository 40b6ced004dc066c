"""The replication rules on a bucket's page."""

from replication.log.writes import bucket_writes
from replication.regions.connections import region_writes
from replication.regions.rules import rule_summaries, rule_writes


def test_many_rules_are_shown_in_pages(region, admin_client, monkeypatch):
    monkeypatch.setattr(rule_summaries, "RULES_PER_PAGE", 2)
    bucket_writes.create_bucket(name="photos")
    west = region_writes.save_region(name="west", endpoints=["127.0.0.1:1"], pairing_key="k" * 40)
    for name in "abc":
        rule_writes.save_rule(name=name, bucket="photos", region=west)

    def shown(number):
        page = admin_client.get(f"/admin/buckets/settings/?bucket=photos&rules={number}").text
        return [name for name in "abc" if f">{name}: to west" in page], "rules=2" in page

    assert shown("1") == shown("nonsense") == (["a", "b"], True)
    assert shown("2")[0] == ["c"]
