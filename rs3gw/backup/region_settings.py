"""Gives a restored node the settings that its region had, such as the write mode."""

from collections.abc import Iterator

from django.conf import settings

from cluster import conf
from cluster.core.node import LABEL_SETTINGS
from cluster.core.region_wide_settings import from_label
from cluster.models import Node
from rs3gw.common.environment import env, join_grant, restored_settings


def adopt() -> None:
    """Make them the defaults of the next start."""
    folder, wanted = settings.RS3GW_DATA_DIR, _of_restored_node()
    # The restore may have brought a grant that this process has not read.
    grant = join_grant.load(folder)
    defaults = {**(grant.settings if grant else {}), **restored_settings.load(folder)}
    if not wanted.items() <= (conf.shared_settings() | defaults).items():
        restored_settings.save(folder, wanted)


def changes() -> Iterator[str]:
    """Yield a sentence for each that differs from what this process runs with."""
    present = conf.shared_settings()
    for name, value in sorted(_of_restored_node().items() - present.items()):
        if env.is_set(name):
            yield (
                f"{name} was {value}, but this node's settings say {present[name]}. Remove it "
                "there to get the old value back."
            )
        else:
            yield f"{name} is {value} again."


def _of_restored_node() -> dict[str, str]:
    """Return what the node last told its region, which is in its own row."""
    labels = Node.objects.filter(is_self=True).values_list("metadata", flat=True).first() or {}
    told = from_label(labels.get(LABEL_SETTINGS, ""))
    return {name: value for name, value in told.items() if name in conf.SHARED_SETTINGS}
