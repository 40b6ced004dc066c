"""Changes that an admin may make at any time. No law may depend on them."""

from tests.life.feature_kit import episode, only_if, step

LIMIT = {"bytes_per_second": 300_000}
OF_A_SITE = {
    "backpressure": ("PUT", "buckets/sealed/backpressure/", {"policy": "delay"}),
    "usual_backpressure": ("DELETE", "buckets/sealed/backpressure/", {}),
    "key_alias": ("PATCH", "encryption-keys/bob/main/", {"aliases": ["other"]}),
    "lifecycle_run": ("POST", "buckets/plain/lifecycle/run/", {}),
    "rebalance": ("POST", "cluster/placement/map", {}),
    "team": ("POST", "teams/", {"account": "blue"}),
}
OF_A_LINK = {
    "bandwidth": ("PUT", "bandwidth", {"scope": "region", "name": "{other}", **LIMIT}),
    "delete_guard": ("PUT", "buckets/again/delete-guard/", {"count": 1, "percent": 1}),
    "usual_delete_guard": ("DELETE", "buckets/again/delete-guard/", {}),
    "lifted_limit": ("POST", "bandwidth/lift", {"scope": "region", "name": "{other}"}),
    "pairing_key": ("POST", "regions/{other}/key", {}),
    "probe": (
        "POST",
        "cluster/links",
        {"kind": "region", "destination": "{other}", "wish": "probe"},
    ),
    "single_copy": ("POST", "trace/copy", {"bucket": "plain", "key": "c", "region": "{other}"}),
    "rule": ("PATCH", "rules/{rule}/", {"compression": False}),
    "resync": ("POST", "jobs/", {"kind": "resync", "region": "{other}"}),
}


@step
def tune(life, site, what):
    method, path, fields = (OF_A_SITE | OF_A_LINK)[what]
    if what in OF_A_LINK:
        other = life.other(site).region
        rule = f"plain@{other}" if life.installation.link == "mirror" else "plain"
        path = path.format(other=other, rule=rule)
        fields = {name: other if value == "{other}" else value for name, value in fields.items()}
    only_if(site.admin.rest(method, path, **fields))


@episode(weight=2)
def a_site_is_tuned(lot):
    return [f"tune east {lot.one(*OF_A_SITE)}"]


@episode(lambda one: one.link != "none", weight=3)
def a_link_is_tuned(lot):
    return [f"tune {lot.site()} {lot.one(*OF_A_LINK)}"]
