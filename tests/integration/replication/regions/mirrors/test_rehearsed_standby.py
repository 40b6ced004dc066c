"""The rehearsal of a standby takes writes, which reach neither site."""

from django.db import connection

from rs3gw.backup import scheduling
from rs3gw.backup.region import finding
from rs3gw.backup.rehearsal import rehearsal_node
from rs3gw.backup_status.core.backup_plans import Plan
from tests.integration.replication.regions.mirrors.mirrored_regions import Region, mirror, work
from tests.simulation.regions.sites import BACKUP_KEY


def test_rehearsal_of_a_standby_takes_writes_and_keeps_them(regions, tmp_path):
    main, standby = regions
    main.put("files"), main.put("files/a", "old")
    mirror(main, standby)
    (tmp_path / "backup").write_bytes(standby.back_up())
    spare = Region(standby.region, tmp_path / "spare", connection.connection)
    with spare.entered():
        plan = Plan(destination=str(tmp_path))
        location = finding.Location(plan, scheduling.destination_of(plan, ""), BACKUP_KEY)
        rehearsal_node.restore(location, finding.by_name(location, "backup"))

    assert (spare.get("files/a"), spare.get("files/missing")) == ("old", 404)
    assert spare.put("files/a", "new") == spare.put("more") == spare.put("more/b", "b") == 200
    work(spare, main, standby)

    assert [one.get("files/a") for one in (spare, main, standby)] == ["new", "old", "old"]
