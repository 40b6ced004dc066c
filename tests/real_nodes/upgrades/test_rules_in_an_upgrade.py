"""Copies that 0.6.0 has kept stay through the upgrade, and through the edits after it."""

from itertools import product

from tests.helpers.nodes.cluster import MANAGE, LightCluster, wait_until
from tests.helpers.nodes.released_code import FORMAT_8, code_of

US, EU, ENDPOINT = "us-east-1", "eu-west-1", "provider"
KEYS = ["deleted", "kept/stays"]
# For each story: the edit after which a delete is skipped, and the edit that undoes it.
EDITS = {
    "archive": ({"delete_markers": False}, {"delete_markers": True}),
    "off": ({"is_enabled": False}, {"is_enabled": True}),
    "narrow": ({"filter": {"prefix": "kept/"}, "left": "keep"}, {"filter": {}}),
}
RULES = {
    f"{story}-{versions}-{destination}": (story, versions == "versions", destination)
    for story, versions, destination in product(EDITS, ("plain", "versions"), (EU, ENDPOINT))
}


class Regions:
    """Each of `RULES` copies the bucket of its name. The endpoint is the other region's S3 port."""

    def __init__(self, cluster):
        self._cluster, (self._us, eu) = cluster, cluster.nodes
        self.here, self._there = cluster.s3(self._us), cluster.s3(eu)
        keys = {name: cluster.report[name] for name in ("access_key", "secret_key")}
        endpoint = {"name": ENDPOINT, "kind": "s3", "endpoints": [eu["s3_url"]]}
        self.api("POST", "regions/", endpoint | keys)
        for name, (_, has_versions, destination) in RULES.items():
            self.here.create_bucket(Bucket=name)
            if has_versions:
                versioning = {"Status": "Enabled"}
                self.here.put_bucket_versioning(Bucket=name, VersioningConfiguration=versioning)
            self.api("POST", "rules/", {"name": name, "bucket": name, "region": destination})

    def api(self, method, path, body=None):
        return self._cluster.api(self._us, method, f"/api/{path}", body)

    def edit(self, step):
        for name, (story, _, _) in RULES.items():
            self.api("PATCH", f"rules/{name}/", EDITS[story][step])

    def copies(self):
        buckets = {one["Name"] for one in self._there.list_buckets()["Buckets"]}
        listings = {name: self._there.list_objects_v2(Bucket=name) for name in buckets & {*RULES}}
        return {
            name: [one["Key"] for one in found.get("Contents", ())]
            for name, found in listings.items()
        }

    def _unfinished(self):
        jobs, rules = (self.api("GET", f"{p}/?limit=100")["results"] for p in ("jobs", "rules"))
        behind = [one for one in rules if one["status"]["state"] not in ("arrived", "off")]
        return behind + [job for job in jobs if job["state"] == "running"]

    def _wait_for_rest(self):
        try:
            wait_until(lambda: not self._unfinished(), 180, "all rules and jobs have finished")
        except AssertionError as error:
            raise AssertionError(f"{error}\n{self._unfinished()}") from None

    def repair(self):
        self._wait_for_rest()
        for destination in (EU, ENDPOINT):
            self.api("POST", "jobs/", {"kind": "verify", "region": destination})
        self._wait_for_rest()


def test_upgrade_deletes_and_hides_no_copy(clusters, tmp_path):
    clusters.end()
    manage, whole = code_of(FORMAT_8, tmp_path / "code"), dict.fromkeys(RULES, KEYS)
    with LightCluster(topology=f"{US}:1,{EU}:1", mode="async", manage=manage) as cluster:
        regions = Regions(cluster)
        for name, key in product(RULES, KEYS):
            regions.here.put_object(Bucket=name, Key=key, Body=b"x")
        wait_until(lambda: regions.copies() == whole, 120, "0.6.0 has copied the objects")
        regions.edit(0)
        for name in RULES:
            regions.here.delete_object(Bucket=name, Key="deleted")
        cluster.kill()
        cluster.manage_file = MANAGE
        cluster.command("up", "--detach")

        regions.repair()
        assert regions.copies() == whole
        regions.edit(1)
        regions.repair()
        assert regions.copies() == whole
