"""Stores which instance of each paired region this one follows, and which it refuses."""

from collections.abc import Mapping
from contextlib import suppress
from urllib.parse import quote

from cluster import selectors as cluster
from cluster.core.instance_headers import InstanceTerms
from cluster.core.node import Lifecycle
from replication.log import registers
from replication.log.writes.register_writes import write_register
from replication.regions.agreed import pairing_keys, region_instance
from replication.regions.core.instance_lines import FIRST, NAME, Card, Followed, Refused, Standing
from rs3gw.common import cache, identity, node_confirmation
from rs3gw.common.crypto import secretbox
from rs3gw.common.errors import SealError

AUTHOR = "instances"
PURPOSE = "former-pairing"
FOLLOWED = registers.Kind(
    "followed-instance", Followed, apply=registers.invalidate_cache, forgets_values=True
)
# Named `region/instance`.
REFUSED = registers.Kind("refused-instance", Refused, apply=registers.invalidate_cache)
STANDINGS = registers.Kind("instance-standing", Standing, apply=registers.invalidate_cache)


def own_card() -> Card:
    instance, node = region_instance.own(), cluster.self_info()
    return Card(
        instance=instance.name,
        begun_ms=instance.begun_ms,
        writer=identity.load().actor,
        is_serving=node.lifecycle in (Lifecycle.ACTIVE, Lifecycle.LEAVING),
        address=as_on_card(node.address),
    )


def as_on_card(address: str) -> str:
    return quote(address, safe=":/[]")


def terms_for(region: str) -> InstanceTerms | None:
    """Return None on an unconfirmed node, which only reads and is no instance yet."""
    if not node_confirmation.is_confirmed():
        return None
    return InstanceTerms(sender=own_card().to_text(), wanted=followed(region).instance)


@cache.cached_until_changed
def followed(region: str) -> Followed:
    return FOLLOWED.read(region) or Followed()


def save_followed(region: str, value: Followed, author: str = AUTHOR) -> None:
    if value != followed(region):
        write_register(FOLLOWED, region, value, author=author)


def follow(region: str, card: Card, *, choice: str = "", author: str = AUTHOR) -> None:
    """Exchange changes with another instance of a region from now on."""
    value = followed(region).replaced_by(card, choice).with_former_keys(_keys_to_keep(region))
    save_followed(region, value, author)
    save_refused(region, card.instance, None, author)


def refused(region: str) -> Mapping[str, Refused]:
    return refused_by_region("").get(region, {})


@cache.cached_until_changed
def refused_by_region(_: str) -> dict[str, dict[str, Refused]]:
    found: dict[str, dict[str, Refused]] = {}
    for register, value in REFUSED.read_all().items():
        region, _slash, name = register.partition("/")
        found.setdefault(region, {})[name] = value
    return found


def save_refused(region: str, name: str, value: Refused | None, author: str = AUTHOR) -> None:
    if value != refused(region).get(name):
        write_register(REFUSED, f"{region}/{name}", value, author=author)


def standing(region: str) -> Standing:
    """Return what a region has said about this instance, not about one from before a restore."""
    stored, own = _standings("").get(region), region_instance.own().name
    return stored if stored and stored.instance == own else Standing(instance=own)


@cache.cached_until_changed
def _standings(_: str) -> dict[str, Standing]:
    return STANDINGS.read_all()


def save_standing(region: str, value: Standing) -> None:
    if value != standing(region):
        write_register(STANDINGS, region, value, author=AUTHOR)


def former_keys(region: str) -> list[str]:
    keys = []
    for sealed in followed(region).former_keys:
        with suppress(SealError):
            keys.append(secretbox.unseal_from_cluster(sealed, purpose=PURPOSE).decode())
    return keys


def unpaired_name(instance: str, key: str) -> str:
    """Name an instance by its pairing key too: a rebuilt region is a first instance again."""
    return secretbox.derive_key(key, f"instance/{instance}").hex()[:16]


def note_pairing_key(region: str, key: str) -> None:
    """Call it before a key is saved. Unless it is known, its holder replaces all instances."""
    with suppress(SealError):
        if key in pairing_keys.accepted_secrets(region):
            return
    blank = Followed(former_keys=followed(region).former_keys)
    save_followed(region, blank.with_former_keys(_keys_to_keep(region)))
    save_standing(region, Standing(instance=region_instance.own().name))
    for name, one in refused(region).items():
        if not (one.is_unpaired and one.is_given_up):
            save_refused(region, name, None)


def note_paired_instance(region: str, name: str) -> None:
    if name != FIRST and NAME.fullmatch(name):
        save_followed(region, followed(region).replaced_by(Card(instance=name)))


def forget(region: str) -> None:
    save_followed(region, Followed())
    for name in refused(region):
        save_refused(region, name, None)


def _keys_to_keep(region: str) -> list[str]:
    try:
        keys = set(pairing_keys.accepted_secrets(region)).difference(former_keys(region))
    except SealError:
        return []
    return [secretbox.seal_for_cluster(key.encode(), purpose=PURPOSE) for key in sorted(keys)]
