"""The rule form asks for bucket and destination, and folds the rest."""

import html
import re

from replication.core.rule_options import OPTIONS
from replication.models import BucketReplicationConfig
from replication.regions.rules import rule_writes
from replication.regions.rules.core.transform_inputs import INPUT_NAMES

RULES = "/admin/replication/bucketreplicationconfig/"
CUSTOM = {"kind": "custom", "name": "shout", "params": {"times": 2}}
ZSTD = {"kind": "recompress", "encoding": "zstd"}


def unfolded(page):
    return re.findall(r"<details open><summary><h2>(.*?)</h2>", page.text)


def posted(region, **fields):
    """Return what a browser sends for the form of a new rule, with `fields` filled in."""
    on_by_default = [name for name, option in OPTIONS.items() if option.default is True]
    return {
        **dict.fromkeys((*on_by_default, "copies_existing", "encryption"), "on"),
        **{f"transforms-{name}": "" for name in INPUT_NAMES},
        "bucket": "photos",
        "region": region.pk,
        **{name.replace("__", "-"): value for name, value in fields.items()},
    }


def test_new_rule_form_starts_collapsed_with_encryption_on_and_no_errors(console, bucket, region):
    page = console.get(f"{RULES}add/")
    preview = console.post(f"{RULES}preview/", {"bucket": ""}, headers={"HX-Request": "true"})

    assert unfolded(page) == []
    assert page.context["adminform"].form["encryption"].value() is True
    assert "required" not in preview.text
    assert "Choose a bucket" in preview.text


def test_blank_rule_name_is_generated_from_bucket_and_region(console, bucket, region):
    preview = console.post(f"{RULES}preview/", posted(region), headers={"HX-Request": "true"})
    for _ in range(2):
        console.post(f"{RULES}add/", posted(region))

    assert ">photos-to-eu-west-1<" in preview.text
    names = BucketReplicationConfig.objects.values_list("name", flat=True)
    assert sorted(names) == ["photos-to-eu-west-1", "photos-to-eu-west-1-2"]


def test_form_sections_with_errors_or_non_default_values_are_expanded(console, bucket, region):
    refused = console.post(f"{RULES}add/", posted(region, rpo_seconds="soon", priority="7"))
    rule = rule_writes.save_rule(
        name="out", bucket="photos", region=region, encryption=True, delete_markers=False
    )

    assert unfolded(refused) == ["Which objects", "How fast"]
    assert unfolded(console.get(f"{RULES}{rule.pk}/change/")) == ["Which changes"]


def test_transforms_are_entered_without_json(console, bucket, region):
    fields = posted(
        region, transforms__prefix__to="old/", transforms__headers__set="Cache-Control = max-age=9"
    )
    refused = console.post(f"{RULES}add/", {**fields, "transforms-tags-set": "no value"})
    console.post(f"{RULES}add/", fields)

    assert "name=value" in refused.context["adminform"].form.errors["transforms"][0]
    assert BucketReplicationConfig.objects.get().transforms == [
        {"kind": "prefix", "from": "", "to": "old/"},
        {"kind": "headers", "set": {"cache_control": "max-age=9"}},
    ]


def test_custom_transform_and_order_survive_an_edit(console, bucket, region, monkeypatch):
    monkeypatch.setattr(rule_writes, "negotiate_with_region", lambda *_, **__: None)
    rule = rule_writes.save_rule(
        name="out", bucket="photos", region=region, transforms=(CUSTOM, ZSTD)
    )
    url = f"{RULES}{rule.pk}/change/"
    page = console.get(url).text
    stored = html.unescape(re.search(r'name="transforms" value="(.*?)"', page)[1])
    assert 'name="transforms-keep" value="0" checked' in page
    fields = posted(region, transforms=stored, transforms__recompress__encoding="gzip")

    console.post(url, {**fields, "transforms-keep": "0"})
    rule.refresh_from_db()
    assert rule.transforms == [CUSTOM, {**ZSTD, "encoding": "gzip"}]

    console.post(url, fields)
    rule.refresh_from_db()
    assert rule.transforms == [{**ZSTD, "encoding": "gzip"}]


def test_rule_history_shows_transforms_in_words(console, bucket, region, monkeypatch):
    monkeypatch.setattr(rule_writes, "negotiate_with_region", lambda *_, **__: None)
    rule_writes.save_rule(name="out", bucket="photos", region=region)
    steps = ({"kind": "prefix", "from": "", "to": "old/"}, {"kind": "tags", "remove": ["a"]}, ZSTD)
    rule = rule_writes.save_rule(name="out", bucket="photos", region=region, transforms=steps)

    page = console.get(f"{RULES}{rule.pk}/history/").text

    assert "add the key prefix “old/”; remove the tags a; compress with zstd" in page
