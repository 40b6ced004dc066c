"""The steps that accounts and admins take in two regions, and the checks after each.

A step that does not apply, such as a write to a bucket that does not exist, does nothing. So any
part of a sequence is a sequence.
"""

import json
from itertools import count

from replication.regions.grants import services as grants
from replication.regions.openings import services as openings
from rs3gw.common import node_confirmation
from rs3gw.storage import selectors
from tests.simulation.regions import observations
from tests.simulation.regions.observations import Seen
from tests.simulation.regions.oracle import NULL, RENAMED, Oracle, Rule, first_key, target_of
from tests.simulation.regions.sites import (
    ACCOUNTS,
    OTHER,
    PROVIDER,
    etag_of,
    key_of,
)
from tests.simulation.regions.team_steps import TEAM_STEPS, Teams

ROUNDS_MAX = 4
KEYS = ("a/1", "b/1")
VERSIONING = "<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>"
LOCKING = (
    "<ObjectLockConfiguration><ObjectLockEnabled>Enabled</ObjectLockEnabled>"
    "</ObjectLockConfiguration>"
)
RETENTION = (
    "<Retention><Mode>COMPLIANCE</Mode><RetainUntilDate>2090-01-01T00:00:00Z</RetainUntilDate>"
    "</Retention>"
)
EXPIRY = (
    "<LifecycleConfiguration><Rule><ID>all</ID><Status>Enabled</Status><Filter/><Expiration>"
    "<Date>2020-01-01T00:00:00Z</Date></Expiration></Rule></LifecycleConfiguration>"
)
REPLICATION = (
    "<ReplicationConfiguration><Role>arn:aws:iam::1:role/copy</Role><Rule><ID>copy</ID>"
    "<Priority>1</Priority><Status>Enabled</Status><Filter><Prefix>{prefix}</Prefix></Filter>"
    "<DeleteMarkerReplication><Status>Enabled</Status></DeleteMarkerReplication><Destination>"
    "<Bucket>arn:aws:s3:{region}::{name}</Bucket></Destination></Rule></ReplicationConfiguration>"
)


def policy_document(name, sid):
    """Return a policy that makes a bucket `Public`, or lets one account `Replicate` into it."""
    statement = {"Sid": sid, "Effect": "Allow", "Resource": f"arn:aws:s3:::{name}/*"}
    if sid == "Public":
        statement |= {"Principal": "*", "Action": "s3:GetObject"}
    else:
        statement["Principal"] = {"CanonicalUser": sid.removeprefix("Replicate")}
        statement["Action"] = ["s3:ReplicateObject", "s3:ReplicateDelete"]
    return json.dumps({"Version": "2012-10-17", "Statement": [statement]})


class World:
    """Two regions and their oracle. `link` is up, cut, or slow: up, but the workers are behind."""

    def __init__(self, network, directory):
        self.network, self.sites = network, network.sites
        self.oracle = Oracle()
        self.teams = Teams(self.sites, self.oracle.met)
        self.link = "up"
        self.buckets: dict[tuple, Seen] = {}
        self._directory = directory
        self._numbers = count(1)
        # Places that may answer with objects which they do not have.
        self._reading_through = set()
        self._looked_at = {}

    def take(self, step, *arguments):
        """Take a step, let the workers work, and check all invariants."""
        on_bucket = step not in ("create", "grant", "revoke", "set_link")
        if on_bucket and arguments[0] not in self.buckets:
            return
        if step in TEAM_STEPS:
            place, *others = arguments
            self.teams.take(step, place[0], self.buckets[place].owner, *others)
            self._check_teams()
            return
        before = self.buckets
        getattr(self, step)(*arguments)
        self._look()
        for place, old in before.items():
            if place in self.buckets:
                self.oracle.check_locks(place, old, self.buckets[place])
            if place != arguments[0] and step != "restore":
                assert self.buckets.get(place) == old, f"objects: {place} has changed at once"
        self.oracle.note_contents(self.buckets)
        if self.link != "slow" and self.buckets:
            self._work()
        self._check_reads()
        if step in ("restore", "set_policy", "open") or self.buckets.keys() != before.keys():
            self._check_teams()
        if self.link == "up":
            self.oracle.check_arrival(self.buckets)

    def _check_teams(self):
        self.teams.check(self.buckets, self._reading_through if self.link == "cut" else ())

    def _work(self):
        """Let the workers of both regions work until they send and change nothing more."""
        for site in self.sites.values():
            site.skip_waits()
        for _ in range(ROUNDS_MAX):
            start = self.buckets
            for site in self.sites.values():
                before = self.buckets
                site.work()
                self._look()
                self.oracle.check_change(before, self.buckets)
            if self.buckets == start and not any(site.has_work() for site in self.sites.values()):
                return

    def _look(self):
        """Read the buckets of each site whose database has changed."""
        for region, site in self.sites.items():
            if self._looked_at.get(region) != site.changes:
                found = observations.buckets_of(site, self.oracle.ever_locked)
                others = {place: one for place, one in self.buckets.items() if place[0] != region}
                with site.entered():
                    for place, seen in found.items():
                        if seen != self.buckets.get(place):
                            self._check_readers(place, seen)
                self.buckets = dict(sorted((others | found).items()))
                self._looked_at[region] = site.changes

    def _check_readers(self, place, seen):
        site, name = self.sites[place[0]], place[1]
        for version in list(seen.versions.values())[:1]:
            for key in ("", *map(key_of, ACCOUNTS)):
                is_owner = key == key_of(seen.owner)
                if is_owner or seen.policy != "Public":
                    status = site.s3(key, "HEAD", f"/{name}/{version.key}").status
                    assert (status != 403) == is_owner, f"access: {key!r} gets {status} at {place}"
        if self.oracle.rule_of(place, seen.owner) is None:
            answer = site.s3(key_of(seen.owner), "GET", f"/{name}", {"replication": ""})
            assert answer.status == 404, f"settings: {seen.owner} reads another's rule of {place}"

    def _check_reads(self):
        for place in sorted(self._reading_through & self.buckets.keys()):
            for key in (*KEYS, "late"):
                answer = self._s3(place, "HEAD", key)
                if answer.status == 200:
                    etag = answer.headers["ETag"].strip('"')
                    self.oracle.check_read(place, self.buckets[place], etag)

    def _s3(self, place, method, key="", query=None, **more):
        """Send a request as the owner of a bucket."""
        path = f"/{place[1]}/{key}".removesuffix("/")
        owner = self.buckets[place].owner
        return self.sites[place[0]].s3(key_of(owner), method, path, query, **more)

    def _must(self, *request, **more):
        answer = self._s3(*request, **more)
        assert answer.status < 300, f"access: the owner is refused: {request}: {answer.body}"
        return answer

    def _version(self, place, number):
        """Return the version that a number picks in a bucket, None if it is empty."""
        versions = self.buckets[place].versions
        return versions[sorted(versions)[number % len(versions)]] if versions else None

    # Buckets and objects

    def create(self, place, account, versioning="versioned"):
        answer = self.sites[place[0]].s3(key_of(account), "PUT", f"/{place[1]}")
        if place in self.buckets:
            assert answer.status == 409 or account == self.buckets[place].owner, "owner: taken"
            return
        assert answer.status == 200, f"owner: a free name is refused: {answer.body}"
        self.oracle.note_created(place, account)
        if versioning == "versioned":
            query = {"versioning": ""}
            self.sites[place[0]].s3(key_of(account), "PUT", f"/{place[1]}", query, body=VERSIONING)

    def delete_bucket(self, place):
        """Delete everything that can be deleted, and then the bucket if that leaves it empty."""
        seen = self.buckets[place]
        for number in range(len(seen.versions)):
            self.delete_version(place, number)
        for version_id, key in sorted(seen.markers):
            self._s3(place, "DELETE", key, {"versionId": version_id})
        if self._s3(place, "DELETE").status == 204:
            self.oracle.check_locks(place, seen, Seen(seen.owner))
            self.oracle.note_deleted(place, seen.owner)

    def put(self, place, key):
        self._note_replaced(place, key)
        text = f"object {next(self._numbers)}"
        self._must(place, "PUT", key, body=text)
        self.oracle.facts[place].written.add(etag_of(text))

    def _note_replaced(self, place, key):
        seen = self.buckets[place]
        if not seen.is_versioned:
            self.oracle.unversioned[key].add((place, seen.owner))
            self.oracle.deleted |= {(place, etag) for etag, one in seen.versions if one == key}

    def turn_versioning_on(self, place):
        if not self.buckets[place].is_versioned:
            self._must(place, "PUT", "", {"versioning": ""}, body=VERSIONING)

    def delete(self, place, key):
        self._note_replaced(place, key)
        self._must(place, "DELETE", key)

    def delete_version(self, place, number):
        if version := self._version(place, number):
            answer = self._s3(place, "DELETE", version.key, {"versionId": version.version_id})
            if answer.status == 204:
                self.oracle.deleted.add((place, version.etag))
                if version.version_id == NULL:
                    owner = self.buckets[place].owner
                    self.oracle.unversioned[first_key(version.key)].add((place, owner))
                self._count_protected_copies(place, {version.etag})

    def _count_protected_copies(self, place, etags):
        rule = self.oracle.rule_of(place, self.buckets[place].owner)
        if rule and rule.target in self.buckets:
            for (etag, _), copy in self.buckets[rule.target].versions.items():
                if etag in etags and (copy.is_retained or copy.is_held):
                    self.oracle.met["locked copy at risk"] += 1
                elif etag in etags and self.oracle.facts[rule.target].has_history:
                    self.oracle.met["copy in history at risk"] += 1

    def intrude(self, place, account):
        """Try to change the bucket of another account. Neither kind of opening allows that."""
        if account == self.buckets[place].owner:
            return
        name = place[1]
        for method, path, query, body in (
            ("PUT", f"/{name}/a/1", {}, "intruder"),
            ("DELETE", f"/{name}/a/1", {}, ""),
            ("PUT", f"/{name}", {"policy": ""}, policy_document(name, "Public")),
            ("GET", f"/{name}", {"replication": ""}, ""),
            ("DELETE", f"/{name}", {"replication": ""}, ""),
        ):
            answer = self.sites[place[0]].s3(key_of(account), method, path, query, body=body)
            assert answer.status == 403, f"access: {method} {path} {query}: {answer.status}"

    # Protection

    def set_policy(self, place, sid):
        body = policy_document(place[1], sid) if sid else ""
        self._must(place, "PUT" if sid else "DELETE", "", {"policy": ""}, body=body)

    def lock(self, place, number, kind):
        """Give a version a `retention` in compliance mode or a legal `hold`, or `release` it."""
        version = self._version(place, number)
        if version is None:
            return
        self.turn_versioning_on(place)
        self._must(place, "PUT", "", {"object-lock": ""}, body=LOCKING)
        setting, body = "retention", RETENTION
        if kind != "retention":
            status = "ON" if kind == "hold" else "OFF"
            setting, body = "legal-hold", f"<LegalHold><Status>{status}</Status></LegalHold>"
        query = {setting: "", "versionId": version.version_id}
        self._must(place, "PUT", version.key, query, body=body)
        self.oracle.note_lock(place, version, kind)

    def keep_history(self, place, days):
        self.sites[place[0]].api("PUT", f"buckets/{place[1]}/history", {"days": days})
        self.oracle.facts[place].has_history = days > 0
        self.oracle.ever_with_history.add(place)

    # Rules

    def put_replication(self, place, name, prefix, key_bucket=""):
        """PutBucketReplication, with the owner's key, or its key for the bucket `key_bucket`."""
        owner, target = self.buckets[place].owner, target_of(place, name)
        if target in self.buckets and not self.buckets[target].is_versioned:
            return
        self.turn_versioning_on(place)
        body = REPLICATION.format(prefix=prefix, region=target[0], name=name)
        answer = self.sites[place[0]].s3(
            key_of(owner, key_bucket), "PUT", f"/{place[1]}", {"replication": ""}, body=body
        )
        has_rights = (place[0], owner) in self.oracle.grants
        has_rights &= not key_bucket or key_bucket == name == place[1]
        former, there = self.oracle.rule_of(place, owner), self.buckets.get(target)
        if answer.status != 200:
            is_allowed = has_rights and self.oracle.must_copy(place, target, there, owner)
            # The document may not fit the renaming that an admin has added to the rule.
            is_allowed &= former is None or not former.renames
            assert not is_allowed, f"grants: an allowed rule is refused: {answer.body}"
            self.oracle.met["document refused"] += 1
            return
        # A rule that keeps its destination gives nobody more than they had.
        if former is None or former.target != target:
            assert has_rights, f"grants: {key_of(owner, key_bucket)} may name {target}"
            is_allowed = self.link == "cut" or self.oracle.may_accept(target, there, owner)
            assert is_allowed, f"grants: {owner} may name {target} of {there.owner}"
        rule = Rule(place, owner, target, prefix, is_by_admin=False)
        # A document may keep options of the admin's rule that it cannot express.
        rule.is_in_doubt = former is not None and former.renames
        rule.renames = rule.is_in_doubt
        self.oracle.note_rule(rule)

    def delete_replication(self, place):
        self._must(place, "DELETE", "", {"replication": ""})
        self.oracle.rules.pop((place, self.buckets[place].owner), None)

    def save_rule(self, place, name, prefix, left, option=""):
        """Create or edit a bucket's rule as the admin; it `renames` keys or `reads through`."""
        site, seen = self.sites[place[0]], self.buckets[place]
        former, target = self.oracle.rule_of(place, seen.owner), target_of(place, name)
        names = [row["name"] for row in site.api("GET", f"rules/?bucket={place[1]}")["results"]]
        value = {"destination_bucket": name, "filter": {"prefix": prefix} if prefix else {}}
        renaming = {"kind": "prefix", "from": prefix, "to": RENAMED + prefix}
        value["transforms"] = [renaming] if option == "renames" else []
        value["read_through"] = option == "reads through"
        if value["read_through"]:
            self._reading_through.add(target)
        is_edit = former is not None and not former.is_in_doubt and len(names) == 1
        if is_edit:
            site.api("PATCH", f"rules/{names[0]}/", value | {"left": left})
            if left == "remove":
                self.oracle.removals.append(former)
                kept = {etag for etag, key in seen.versions if key.startswith(prefix)}
                self._count_protected_copies(
                    place, seen.etags - (kept if target == former.target else set())
                )
        else:
            for one in names:
                site.api("DELETE", f"rules/{one}/")
            value |= {"name": f"rule-{next(self._numbers)}", "bucket": place[1]}
            site.api("POST", "rules/", value | {"region": target[0]})
        is_by_admin = former.is_by_admin if is_edit else True
        self.oracle.note_rule(
            Rule(place, seen.owner, target, prefix, is_by_admin, option == "renames")
        )

    def compare(self, place):
        """Compare a bucket with its copy, and repair differences."""
        rule = self.oracle.rule_of(place, self.buckets[place].owner)
        site, order = self.sites[place[0]], {"kind": "verify", "region": OTHER[place[0]]}
        if rule and not rule.is_in_doubt and not site.has_open_job("verify"):
            site.api("POST", "jobs/", order | {"bucket": place[1]})

    def grant(self, region, account):
        with self.sites[region].entered():
            grants.grant(account=account, region=OTHER[region])
        self.oracle.grants.add((region, account))

    def revoke(self, region, account):
        """Revoke a grant, which turns off the rules that the account has put."""
        if (region, account) not in self.oracle.grants:
            return
        with self.sites[region].entered():
            grants.revoke(account=account, region=OTHER[region])
        self.oracle.grants.remove((region, account))
        for rule in self.oracle.rules.values():
            if (rule.source[0], rule.owner) == (region, account) and not rule.is_by_admin:
                rule.is_in_doubt = True

    def open(self, place, account):
        with self.sites[place[0]].entered():
            bucket = selectors.get_bucket(place[1])
            openings.open_bucket(bucket=bucket, region=OTHER[place[0]], account=account, author="")
        self.oracle.openings[place, self.buckets[place].owner].add(account)

    def close(self, place, account):
        key = place, self.buckets[place].owner
        if account in self.oracle.openings[key]:
            with self.sites[place[0]].entered():
                region = OTHER[place[0]]
                openings.close_bucket(bucket=place[1], region=region, account=account, author="")
            self.oracle.openings[key].remove(account)
            self.oracle.doubtful_openings[key].discard(account)

    # Imports, links and restores

    def start_import(self, place):
        """Import a new bucket of the provider, and leave the import open."""
        site, source = self.sites[place[0]], f"source-{next(self._numbers)}"
        self.turn_versioning_on(place)
        for job in site.api("GET", "imports/?state=running")["results"]:
            if job["bucket"] == place[1]:
                site.api("POST", f"imports/{place[1]}/cancel/")
        order = {"bucket": place[1], "region": PROVIDER, "source_bucket": source}
        site.api("POST", "imports/", order)
        etags = {etag_of(f"{source}/{key}") for key in ("a/old", "late")}
        self.oracle.importable[place, self.buckets[place].owner] |= etags
        self.oracle.facts[place].written |= etags
        self._reading_through.add(place)

    def retry_parked(self, place):
        self.sites[place[0]].retry_parked()

    def set_link(self, link):
        self.link, self.network.is_cut = link, link == "cut"

    def try_backup(self, place):
        """Run a restored node beside the original, with a lifecycle rule that was a mistake."""
        site = self.sites[place[0]]
        self._must(place, "PUT", "", {"lifecycle": ""}, body=EXPIRY)
        backup = site.back_up()
        self._must(place, "DELETE", "", {"lifecycle": ""})
        self._run_unconfirmed(site, backup)

    def restore(self, place):
        """Replace the node that has a bucket by a restored one, and confirm that."""
        site = self.sites[place[0]]
        self.sites[place[0]] = restored = self._run_unconfirmed(site, site.back_up())
        with restored.entered():
            node_confirmation.confirm()

    def _run_unconfirmed(self, site, backup):
        restored = site.restored(backup, self._directory / f"restored-{next(self._numbers)}")
        before, self.network.is_cut = self.buckets, False
        restored.skip_waits()
        restored.expire_objects()
        restored.work()
        self.set_link(self.link)
        self._look()
        assert self.buckets == before, "restores: an unconfirmed node has changed a live region"
        held = {place: seen for place, seen in before.items() if place[0] == site.region}
        found = observations.buckets_of(restored, self.oracle.ever_locked)
        assert found == held, "restores: an unconfirmed node does not serve what was backed up"
        self.oracle.met["restored"] += 1
        return restored
