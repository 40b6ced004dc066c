"""The steps in the life of a mirrored site with backups. One that does not apply does nothing."""

from itertools import count

from rs3gw.backup import scheduling, tasks
from rs3gw.backup.backup_encryption import BackupKey
from rs3gw.backup.core.backup_format import BackupError
from rs3gw.backup.core.region_format import HeadName
from rs3gw.backup.destinations import FolderDestination
from rs3gw.backup.packs.pack_store import key_id
from rs3gw.backup.region import finding, first_node
from rs3gw.backup.rehearsal import rehearsal_node
from rs3gw.backup_status.core.backup_plans import DAY_SECONDS, Plan
from rs3gw.common import clock
from tests.simulation.regions.backup_life import law
from tests.simulation.regions.backup_life.shelf import Made, Shelf
from tests.simulation.regions.mirror_life import readings
from tests.simulation.regions.mirror_life.readings import OWNERS, SIZE_STEP, Item, as_owner
from tests.simulation.regions.mirror_life.scheduled_nodes import TICK_SECONDS, Node
from tests.simulation.regions.sites import EU, US

KEY_NAMES = ("old", "new")
# With this interval, each backup reads all packs.
INTERVAL_SECONDS = 30 * DAY_SECONDS
HISTORY_DAYS = 3650


class BackupLife:
    """`production` is the site with the schedule, whether it is the main site or not."""

    def __init__(self, mirror, cleanup):
        self._line, self._machine, self._cleanup = mirror.line, mirror.machine, cleanup
        self.production, self._other = mirror.nodes[US][0], mirror.nodes[EU][0]
        self._directory = self.production.directory.parent
        self.shelf = Shelf(self._directory / "backups")
        self._backup_keys, self._spare, self._numbers = [], None, count(10)

    def begin(self):
        self.production.api("PUT", "buckets/docs/history", {"days": HISTORY_DAYS})
        for bucket in ("docs", "logs"):
            for name in KEY_NAMES:
                self.production.api(
                    "POST", "encryption-keys/", {"account": OWNERS[bucket], "name": name}
                )
            self.put(bucket, "b", "old")
        self._backup_keys.append("first key" * 4)
        plan = {"interval_seconds": INTERVAL_SECONDS, "keep": 2, "keep_months": 3}
        self._save(destination=str(self.shelf.folder), key=self._backup_keys[0], **plan)
        self.wait(3)

    def take(self, step, *arguments):
        getattr(self, step)(*arguments)

    def run_backup(self, run):
        """Replace the start of a backup's thread."""
        node, before = Node.running, self.shelf.heads()
        month = "" if self._machine.wrong_by_seconds else f"{clock.utcnow():%Y-%m}"
        made = Made(node, month, law.readable(node, readings.read(node).latest))
        run.run()
        assert "worker's log" not in run.report.problem, f"crashed: {run.report.problem}"
        self.shelf.note_run(made, before, run.schedule)
        if node is self.production and run.report.state == "done":
            self.shelf.has_unseen_damage = False

    @property
    def _sites(self):
        """The main site comes first."""
        is_main = self.production.rest("GET", f"mirrors/{EU}").json().get("main_region") == US
        return (self.production, self._other)[:: 1 if is_main else -1]

    # Time

    def wait(self, ticks=1):
        for _ in range(ticks):
            clock.sleep(TICK_SECONDS)
            self.production.tick()
            self._other.tick()

    def pass_days(self, days):
        clock.sleep(days * DAY_SECONDS)
        self.wait(2)

    def start_with_wrong_clock(self, days):
        self._machine.wrong_by_seconds = days * DAY_SECONDS
        for _ in range(2):
            self._back_up_at(self.production)
        self._machine.wrong_by_seconds = 0
        self.production.start()
        self.wait(2)

    # Objects and their keys

    def put(self, bucket, key, key_name=""):
        header = "x-amz-server-side-encryption"
        headers = {header: "aws:kms", f"{header}-aws-kms-key-id": key_name} if key_name else {}
        item = Item(bucket, key, "", next(self._numbers) * SIZE_STEP)
        as_owner(self._sites[0], "PUT", bucket, key, body=item.text, headers=headers)

    def delete(self, bucket, key):
        as_owner(self._sites[0], "DELETE", bucket, key)

    def change_key(self, bucket, name, action):
        self._sites[0].rest("POST", f"encryption-keys/{OWNERS[bucket]}/{name}/{action}/")

    def erase_key(self, bucket, name):
        """Order it, let both sites agree to all that they are asked, and wait for it."""
        order = {"wait_days": 7, "loses_objects": True}
        self._sites[0].rest("POST", f"encryption-keys/{OWNERS[bucket]}/{name}/deletion/", order)
        self.wait(2)
        for node in self._sites:
            for change in node.api("GET", "held-changes/")["results"]:
                node.rest("POST", f"held-changes/{change['id']}/approve/")
        for days in (8, 1):
            self.pass_days(days)

    def fail_over(self):
        standby = self._sites[1]
        standby.rest("POST", "failover/promote", {"region": standby.region, "force": True})
        self.wait(2)

    # The schedule and its destination

    def _save(self, **fields):
        with self.production.entered():
            scheduling.save("default", fields, author="")

    def _back_up_at(self, node):
        with node.entered():
            scheduling.order(is_stop=False)
            clock.sleep(TICK_SECONDS)
            tasks.back_up()

    def back_up(self):
        self._back_up_at(self.production)

    def change_plan(self, keep, months):
        self._save(keep=keep, keep_months=months)

    def replace_backup_key(self):
        self._backup_keys.append(f"key {next(self._numbers)}" * 6)
        self._save(key=self._backup_keys[-1])

    def fill_destination(self):
        self.shelf.bytes_max = self.shelf.size_bytes()

    def raise_quota(self):
        self.shelf.bytes_max = None

    def damage(self, *what):
        self.shelf.damage(*what)

    def take_over(self):
        self._spare = None
        self.shelf.heirs.add(self.production)
        with self.production.entered():
            scheduling.take_over("default", expire_others=True, author="")

    # Restores

    def _choose(self, number, *healths):
        """Return a backup that the admin shows, once it has had the chance to see any damage."""
        if self.shelf.has_unseen_damage:
            self.back_up()
        shown = [] if self.shelf.has_unseen_damage else law.shown(self.production, *healths)
        return shown[number % len(shown)]["name"] if shown else ""

    def _restored(self, name, restore, *, allows_damage=False):
        old, [head] = self.production, HeadName.among([name])
        node = Node(US, old.number, old.secret, self._directory / f"new-{next(self._numbers)}")
        self._cleanup.callback(node.database.close)
        node.token, folder = old.token, str(self.shelf.folder)
        [key] = (one for one in self._backup_keys if key_id(one, head.schedule_id) == head.key_id)
        place = finding.Location(
            Plan(destination=folder), FolderDestination(folder), BackupKey(key, is_passphrase=False)
        )
        with node.entered():
            try:
                found = finding.by_name(place, name)
                restore(place, found, is_replacing=False, allows_damage=allows_damage)
            except BackupError as error:
                raise AssertionError(f"unrestorable: {name}: {error.message}") from None
        node.start()
        return node

    def rehearsal_of(self, name, **options):
        return self._restored(name, rehearsal_node.restore, **options)

    def rehearse(self, number):
        if name := self._choose(number, "whole"):
            before = self.shelf.files(), self._line.requests
            node = self.rehearsal_of(name)
            assert as_owner(node, "PUT", "logs", "a", body="x").status == 200, "rehearsal: no write"
            for path in ("confirmation", "backups/now"):
                assert node.rest("POST", path).status_code >= 400, f"rehearsal: {path} is accepted"
            node.tick()
            assert (self.shelf.files(), self._line.requests) == before, "rehearsal: it got out"

    def forget_the_flag(self, number):
        """Restore and confirm a spare that reaches only the destination."""
        if name := self._choose(number, "whole"):
            self._line.is_cut = True
            self._spare = self._restored(name, first_node.restore)
            self._spare.api("POST", "confirmation", {"force": True})
            self._line.is_cut = False

    def back_up_spare(self):
        if self._spare:
            self._back_up_at(self._spare)
            # Production learns what has expired there with its next look.
            self.shelf.has_unseen_damage = True

    def restore_region(self, number):
        if name := self._choose(number, "whole"):
            del self._line.sites[self.production.host]
            node = self.production = self._restored(name, first_node.restore)
            self._line.sites[node.host] = node
            node.api("POST", "confirmation", {"force": True})
            self._save(key=self._backup_keys[-1])
            self.shelf.has_unseen_damage = True
            self.wait(3)

    def restore_objects(self, number, bucket):
        self.wait()
        if name := self._choose(number, "whole", "damaged"):
            law.check_objects_restore(self, name, bucket)

    def restore_all(self):
        if self._choose(0, "whole", "damaged"):
            law.check_region_restores(self)

    def end(self):
        self.raise_quota()
        self.back_up()
        assert self._choose(0, "whole", "incomplete"), "stuck: no backup is made any more"
        law.check_region_restores(self)
        for name in KEY_NAMES:
            self._sites[0].rest("DELETE", f"encryption-keys/{OWNERS['docs']}/{name}/deletion/")
            self.change_key("docs", name, "enable")
        self.wait(2)
        law.check_history_reads(self._sites[0])
