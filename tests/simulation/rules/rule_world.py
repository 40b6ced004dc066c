"""Takes the steps of a story by S3 and REST, tells the model, and tests every status against it."""

from collections import Counter
from dataclasses import replace
from itertools import count
from urllib.parse import urlencode

from rs3gw.common import clock
from tests.simulation.regions.sites import US
from tests.simulation.rules.rule_model import METADATA, Bucket, Copy, Route, Rule
from tests.simulation.rules.rule_stories import KEYS, MINIO
from tests.simulation.rules.ruled_sites import BUCKET, META, TAG_NAME, listing, must, naming

DAY_SECONDS = 86_400
# A status may be a second old.
STATUS_SECONDS = 1.1
# A destination whose line was cut for long is tried again only after minutes.
FINISH_TICKS_MAX = 40
SAMPLE_TURNS = 11
PRIORITIES = (5, 7, 3)
TRANSFORMS = {
    "plain": [],
    "anonymous": [{"kind": "metadata", "remove": ["author"]}],
    "stamped": [{"kind": "metadata", "set": {"stage": "copy"}}],
}
TAGGING = f"<Tagging><TagSet><Tag><Key>{TAG_NAME}</Key><Value>{{}}</Value></Tag></TagSet></Tagging>"
LIFECYCLE = (
    "<LifecycleConfiguration><Rule><ID>old</ID><Status>Enabled</Status><Filter><Prefix>{}</Prefix>"
    "</Filter><Expiration><Days>1</Days></Expiration><NoncurrentVersionExpiration><NoncurrentDays>"
    "1</NoncurrentDays></NoncurrentVersionExpiration></Rule></LifecycleConfiguration>"
)
REPLICATION = (
    "<ReplicationConfiguration><Role>arn:aws:iam::1:role/copy</Role>{}</ReplicationConfiguration>"
)
REPLICATION_RULE = (
    "<Rule><ID>{name}</ID><Priority>{priority}</Priority><Status>Enabled</Status><Filter><Prefix>"
    "{prefix}</Prefix></Filter><DeleteMarkerReplication><Status>{markers}</Status>"
    "</DeleteMarkerReplication><Destination><Bucket>arn:aws:s3:{region}::{bucket}</Bucket>"
    "</Destination></Rule>"
)


class RuleWorld:
    """`claims` counts how often each kind of status has said that something has arrived."""

    def __init__(self, layout, sites, bugs):
        self._sites, self._bugs, self.claims = sites, bugs, Counter()
        self._bucket, self._routes = Bucket(has_versions=layout.has_versions), {}
        for source, destination in layout.routes:
            kind = {"is_endpoint": destination == MINIO, "upstream": self._routes.get(source)}
            self._routes[destination] = Route(self._bucket, source, destination, **kind)
        self._bodies, self._expiring_prefix, self._turns = {}, None, count()
        self._paused = set()
        # The only node of the first region that is sure to know the last edit, until a tick.
        self._editor = None

    def take(self, step, *arguments):
        getattr(self, step)(*arguments)
        self._test_statuses()
        assert not self._bugs, f"bug: {self._bugs[0]}"

    def _node(self, number, region=US):
        nodes = self._sites.up(region)
        return self._editor if self._editor in nodes else nodes[number % len(nodes)]

    # Clients

    def put(self, node, key, tag, size_bytes):
        body = f"{self._bucket.write_count} ".ljust(size_bytes, "x")
        headers = {f"{META}{name}": value for name, value in METADATA}
        headers |= {"x-amz-tagging": f"{TAG_NAME}={tag}"} if tag else {}
        answer = must(self._node(node), "PUT", key, body=body, headers=headers)
        self._bucket.put(key, tag, answer.headers.get("x-amz-version-id", "null"))
        self._bodies[key, body.encode()] = self._bucket.current(key)

    def tag(self, node, key, age, tag):
        objects = [one for one in self._bucket.live(key) if not one.is_marker]
        if objects:
            version = objects[-1 - age % len(objects)]
            query, body = {"tagging": ""} | naming(version.version_id), tag and TAGGING.format(tag)
            must(self._node(node), "PUT" if tag else "DELETE", key, query, body=body)
            self._bucket.tag(version, tag)

    def delete(self, node, key):
        if self._bucket.current(key):
            answer = must(self._node(node), "DELETE", key)
            self._bucket.delete(key, answer.headers.get("x-amz-version-id", "null"))

    def erase(self, node, key, age):
        """Delete a version or a delete marker for good."""
        if versions := self._bucket.live(key):
            version = versions[-1 - age % len(versions)]
            must(self._node(node), "DELETE", key, naming(version.version_id))
            self._bucket.erase(version)

    def expire(self, prefix):
        """Let objects and older versions expire after a day. A later prefix is no longer."""
        if self._expiring_prefix != "":
            must(self._node(0), "PUT", "", {"lifecycle": ""}, body=LIFECYCLE.format(prefix))
            self._expiring_prefix = prefix

    # Editors

    def _admin(self, route):
        node = self._node(next(self._turns), route.source)
        if route.source == US:
            self._editor = node
        return node

    def _edit_at(self, route, method, path, value=None):
        response = self._admin(route).rest(method, path, value)
        assert response.status_code < 300, f"refused: {method} {path}: {response.content}"
        clock.sleep(STATUS_SECONDS)

    def _rule(self, destination, number):
        route = self._routes[destination]
        rules = list(route.rules.values())
        return route, rules[number % len(rules)] if rules else None

    def add_rule(self, destination, options):
        route, options = self._routes[destination], dict(options)
        taken = {rule.priority for rule in route.rules.values()}
        if free := [priority for priority in PRIORITIES if priority not in taken]:
            place = {"bucket": BUCKET, "region": destination}
            options = {"name": f"{destination}-{free[0]}", "priority": free[0]} | options
            options |= {"forwards": True} if route.upstream else {}
            skips = not options.get("copies_existing", True)
            facts = {name: value for name, value in options.items() if name != "copies_existing"}
            rule = Rule(skips_before=self._bucket.write_count * skips, **facts)
            self._edit_at(route, "POST", "rules/", place | _fields(rule, options))
            route.save(rule)

    def edit(self, destination, number, options):
        route, rule = self._rule(destination, number)
        if rule:
            names = options.keys() & {"left", "existing_copies", "earlier_deletes"}
            rule = replace(rule, **{name: options[name] for name in options.keys() - names})
            self._edit_at(route, "PATCH", f"rules/{rule.name}/", _fields(rule, options))
            route.save(rule, **{name: options[name] for name in names})

    def delete_rule(self, destination, number):
        route, rule = self._rule(destination, number)
        if rule:
            self._edit_at(route, "DELETE", f"rules/{rule.name}/")
            route.remove(rule.name)
            self._paused.discard(rule.name)

    def pause(self, destination, number):
        route, rule = self._rule(destination, number)
        if rule and rule.name not in self._paused:
            self._edit_at(route, "POST", f"rules/{rule.name}/pause/")
            self._paused.add(rule.name)

    def resume(self, destination):
        route = self._routes[destination]
        for name in sorted(self._paused & route.rules.keys()):
            self._edit_at(route, "POST", f"rules/{name}/resume/")
            self._paused.remove(name)

    def put_replication(self, prefix, copies_markers):
        """Replace all rules of the first region by one new rule to each of its destinations."""
        routes = [route for route in self._routes.values() if route.source == US]
        facts = {"prefix": prefix, "delete_markers": copies_markers, "version_deletes": False}
        rules = {
            route: Rule(name=f"put-{next(self._turns)}", priority=10 + number, **facts)
            for number, route in enumerate(routes)
        }
        markers = "Enabled" if copies_markers else "Disabled"
        document = "".join(
            REPLICATION_RULE.format(**vars(rule), markers=markers, region=route, bucket=BUCKET)
            for route, rule in rules.items()
        )
        node = self._admin(routes[0])
        must(node, "PUT", "", {"replication": ""}, body=REPLICATION.format(document))
        clock.sleep(STATUS_SECONDS)
        names = {row["region"]: row["name"] for row in node.api("GET", "rules/")["results"]}
        for route, rule in rules.items():
            self._paused -= route.rules.keys()
            route.replace_all(replace(rule, name=names[route.destination]))

    def compare(self, destination):
        route = self._routes[destination]
        self._order_job(route, "jobs/", kind="verify", region=destination, bucket=BUCKET)

    def copy_all_again(self, destination, number):
        route, rule = self._rule(destination, number)
        if rule:
            place = {"region": destination, "bucket": BUCKET}
            self._order_job(route, "jobs/", kind="backfill", rule=rule.name, **place)

    def copy_again(self, destination, key):
        route, version = self._routes[destination], self._bucket.current(key)
        if version and route.is_owed(version):
            self._order_job(route, "trace/copy/", bucket=BUCKET, key=key, region=destination)
            route.copy_by_hand(key)

    def _order_job(self, route, path, **order):
        """It is refused while such a job runs, or if no rule is on."""
        response = self._admin(route).rest("POST", path, order)
        assert response.status_code < 500, f"refused: {order}: {response.content}"
        self.claims["jobs"] += response.status_code < 300

    # Time and outages

    def cut(self, destination):
        self._sites.lines.cut.add(destination)

    def mend(self, destination):
        self._sites.lines.cut.discard(destination)

    def kill(self, number):
        nodes = self._sites.up(US)
        if len(nodes) == 3:
            if self._editor:
                self.wait(1)
            del self._sites.lines.sites[nodes[number].host]

    def revive(self):
        for node in self._sites.nodes[US]:
            if node not in self._sites.up(US):
                self._sites.lines.sites[node.host] = node
                # It is asked nothing until it has caught up.
                for _ in range(3):
                    self._tick()

    def wait(self, ticks):
        for tick in range(ticks):
            if tick:
                self._test_statuses()
            self._tick()

    def pass_days(self, days):
        """Lifecycle runs, and the log and the tombstones are cleaned up."""
        self._tick()
        clock.sleep(days * DAY_SECONDS)
        self._bucket.forget()
        self.wait(2)
        clock.sleep(3600)
        self.wait(2)

    def _tick(self):
        self._sites.tick(first=[self._editor] if self._editor else [])
        self._editor = None
        expired = self._note_expiries()
        for route in self._routes.values():
            route.observe(dict(self._read(route)))
        for route in self._routes.values():
            for version in () if route.upstream else filter(route.is_owed, expired):
                assert not (lack := route.lack_of(version)), f"nowhere: it has expired, and {lack}"

    def _read(self, route):
        by_id = {(one.key, one.version_id): one for one in self._bucket.versions}
        for key, version_id, content in self._sites.read(route.destination):
            body, tag, metadata = content or (None, "", {})
            version = self._bodies.get((key, body)) if content else by_id.get((key, version_id))
            is_known = version and (route.has_newest_only or version.version_id == version_id)
            assert is_known, f"wrong: {route} has a version of {key} that nobody has written"
            yield version, content and Copy(tag, frozenset(metadata.items()))

    def _note_expiries(self):
        """Tell the model what lifecycle has done, and return the objects that it has removed."""
        bucket, rows = self._bucket, listing(self._sites.up(US)[0])
        known = {(one.key, one.version_id) for one in bucket.versions}
        listed = {row[:2] for row in rows}
        new = [row[:2] for row in rows if row[:2] not in known]
        gone = [
            one
            for one in bucket.versions
            if one.is_live and (one.key, one.version_id) not in listed
            if bucket.has_versions or not one.is_marker
        ]
        for key in {key for key, _ in new} | {one.key for one in gone}:
            prefix = self._expiring_prefix
            assert prefix is not None and key.startswith(prefix), f"lost: {US} has changed {key}"
            self.claims["expiries"] += 1
        for key, version_id in new:
            bucket.delete(key, version_id, is_expiry=True)
        for version in gone:
            if bucket.has_versions:
                bucket.erase(version, is_expiry=True)
            else:
                bucket.delete(version.key, is_expiry=True)
        return [version for version in gone if not version.is_marker]

    def finish(self):
        """End outages and pauses; a dead node stays dead. Everything must arrive, and stay."""
        self._sites.lines.cut.clear()
        for destination in self._routes:
            self.resume(destination)
        self._wait_for_rest()
        self.pass_days(2)
        self._wait_for_rest()

    def _wait_for_rest(self):
        for _ in range(FINISH_TICKS_MAX):
            self._tick()
            unfinished = self._test_statuses(asks_rules=True)
            differences = [one for route in self._routes.values() for one in route.differences()]
            # The figures of a dead node are unknown.
            has_dead_node = self._sites.up(US) != self._sites.nodes[US]
            if not differences and (has_dead_node or not unfinished):
                return
        assert not differences, f"never arrives: {differences[0]}"
        raise AssertionError(f"never up to date: {unfinished[0]}")

    # Statuses

    def _test_statuses(self, *, asks_rules=False):
        """Ask one node of each source. Return the rules that it does not call up to date.

        Answers cost half of a story's time, so most are asked for only while they could be wrong.
        """
        turn, unfinished = next(self._turns), []
        for region in dict.fromkeys(route.source for route in self._routes.values()):
            routes = [route for route in self._routes.values() if route.source == region]
            node = self._node(turn, region)
            is_behind = any(any(route.differences()) for route in routes)
            is_new = any(route.working_rules and not route.is_settled for route in routes)
            is_sampled = turn % SAMPLE_TURNS == 0
            if region == US:
                self._test_headers(node, routes)
                if is_sampled or (is_behind and turn % 2):
                    self._test_trace(node, routes, turn)
            if asks_rules or is_behind or is_new:
                unfinished += self._test_rules(node, routes)
            if is_sampled or (is_behind and not turn % 2):
                self._test_sync(node, routes)
        return unfinished

    def _claim(self, kind, node, differences):
        self.claims[kind] += 1
        for difference in filter(None, differences):
            raise AssertionError(f"{kind} too good: {node.name} says so, but {difference}")

    def _test_headers(self, node, routes):
        for version in self._bucket.versions:
            if version.is_live and not version.is_marker:
                headers = must(node, "HEAD", version.key, naming(version.version_id)).headers
                status = headers.get("x-amz-replication-status")
                is_owed = any(route.is_owed(version) for route in routes)
                is_selected = any(route.selects(version) for route in routes)
                assert is_selected if status else not is_owed, (
                    f"header: {node.name} answers {version} with the status {status}"
                )
                for route in routes:
                    # The overall status speaks for the destinations that are owed the version.
                    overall = route.is_owed(version) and status
                    if "COMPLETED" in (overall, headers.get(f"x-rs3gw-replication-{route}")):
                        self._claim("header", node, [route.lack_of(version)])

    def _test_trace(self, node, routes, turn):
        newest = [version for key in KEYS for version in self._bucket.live(key)[-1:]]
        chosen = [one for one in newest if any(route.lack_of(one) for route in routes)] or newest
        if chosen:
            version = chosen[turn // 2 % len(chosen)]
            trace = node.api("GET", f"trace/?{urlencode({'bucket': BUCKET, 'key': version.key})}")
            is_everywhere = trace["headline"].startswith(("Everywhere", "Deleted everywhere"))
            if is_everywhere or trace["status"] == "COMPLETED":
                self._claim("trace", node, [route.lack_of(version) for route in routes])

    def _test_rules(self, node, routes):
        rows = {row["name"]: row for row in node.api("GET", "rules/")["results"]}
        unfinished = []
        for route in routes:
            names = [rule.name for rule in route.working_rules]
            done = [name for name in names if _is_up_to_date(rows[name])]
            for name in done:
                self._claim("rule", node, route.differences(name))
            if names and done == names:
                self._claim("rule", node, route.differences())
                route.settle()
            unfinished += [f"{name}: {rows[name]['status']}" for name in names if name not in done]
        return unfinished

    def _test_sync(self, node, routes):
        links = node.api("GET", "cluster/sync")["links"]
        in_sync = {link["destination"] for link in links if link["is_in_sync"]}
        for route in routes:
            if route.destination in in_sync:
                self._claim("sync", node, route.differences())


def _is_up_to_date(row):
    return row["status"]["state"] == "arrived"


def _fields(rule, options):
    """Return the fields of REST that say the options which a step names."""
    fields = {name: options[name] for name in options.keys() - {"prefix", "tag", "form"}}
    if options.keys() & {"prefix", "tag"}:
        parts = {"prefix": rule.prefix, "tags": rule.tag and {TAG_NAME: rule.tag}}
        fields["filter"] = {name: value for name, value in parts.items() if value}
    if "form" in options:
        fields["transforms"] = TRANSFORMS[rule.form]
    if "earlier_deletes" in options:
        # More than any story makes.
        fields["earlier_deletes"] = 1000
    return fields
