"""A concurrent change of a target gives no account its access back."""

from replication.log import register_store
from replication.models.register import Register
from rs3gw.notifications import targets
from rs3gw.notifications.targets import TARGETS


def saved(**changes):
    targets.save("hook", changes, author="")
    return TARGETS.last_write("hook")


def arrive(write):
    register_store.write(write.scope, write.name, write.json, stamp=write.stamp, author="")


def test_removed_account_stays_removed(s3):
    first = saved(endpoint="http://127.0.0.1:9/", accounts=["root"])
    removal = saved(accounts=[])
    # As on a node that has not heard of the removal.
    Register.objects.filter(scope=TARGETS.scope).delete()
    arrive(first)
    saved(retention_days=3)

    arrive(removal)

    assert (targets.get("hook").accounts, targets.get("hook").retention_days) == ([], 3)
