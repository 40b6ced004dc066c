"""Another S3 server, played by a lone node: objects are imported from it, and moved to it."""

from functools import partial

from tests.life import s3_users
from tests.life.feature_kit import at_rest, early_step, episode, must, only_if, step
from tests.life.features import members, resting
from tests.life.living import Site
from tests.life.model import Place
from tests.life.world.http_calls import PORT, secret_of

KEY, CLASS = "customer", "STANDARD_IA"
TRANSITION = f"""<LifecycleConfiguration><Rule><ID>cold</ID><Status>Enabled</Status><Filter/>
<Transition><Days>1</Days><StorageClass>{CLASS}</StorageClass></Transition>
<NoncurrentVersionTransition><NoncurrentDays>1</NoncurrentDays><StorageClass>{CLASS}</StorageClass>
</NoncurrentVersionTransition></Rule></LifecycleConfiguration>""".encode()


class Provider:
    def __init__(self):
        self.node, self.imported = None, {}


def _connect(life):
    """Return the provider's node, once the main site knows it."""
    only_if(life.is_calm and not life.procedures)
    provider = life.state(Provider)
    if not provider.node:
        members.start_region(life, site := Site("provider", "us-east-1", "127.0.4"), [])
        provider.node = site.admin
        must(
            site.admin.post(
                "access-keys/", owner="root", access_key_id=KEY, secret_key=secret_of(KEY)
            )
        )
        for bucket in ("cold", "old"):
            must(site.admin.s3(KEY, "PUT", f"/{bucket}"))
    must(_add_endpoint(life))
    return provider.node


def _add_endpoint(life):
    endpoint = {"kind": "s3", "endpoints": [f"http://{life.state(Provider).node.host}:{PORT}"]}
    key, node = {"access_key": KEY, "secret_key": secret_of(KEY)}, life.main.admin
    return node.get("regions/provider/") or node.post(
        "regions/", name="provider", **endpoint, **key
    )


@step
def provider_is_down(life):
    node = only_if(life.state(Provider).node)
    life.disturb(node, node.start)
    node.power_off()


@early_step
def move_to_provider(life, bucket):
    _connect(life)
    node, target = life.main.admin, {"bucket": "cold", "prefix": f"{life.step_count}/"}
    if not node.rows("storage-classes/"):
        must(node.post("storage-classes/", name=CLASS, endpoint="provider", **target))
    must(s3_users.ask(life, node, "PUT", Place(bucket, ""), {"lifecycle": ""}, body=TRANSITION))
    resting.pass_hours(life, 72)


@step
def bring_objects_back(life):
    site, path = life.main, f"storage-classes/{CLASS}/"
    only_if(site.admin.rest("PATCH", path, brings_back=True))

    def remove_class():
        reply = site.admin.rest("DELETE", path)
        if not reply:
            # A restore may have undone it.
            site.admin.rest("PATCH", path, brings_back=True)
        return reply or reply.status == 404

    life.procedures[site, CLASS] = remove_class


@early_step
def import_objects(life):
    only_if(not life.state(Provider).imported)
    source, site, witness = _connect(life), life.main, life.model.witness()
    for size in ("tiny", "large", "same"):
        place, body = Place("plain", f"imported/{size}"), s3_users.new_body(life, "plain", size)
        must(source.s3(KEY, "PUT", f"/old/{place.key}", (), body.data, s3_users.tags_of(body)))
        life.model.begin(place, body)
        life.state(Provider).imported[place] = witness
    must(_start_import(life))
    life.procedures[site, "import"] = partial(_finish_import, life, site)


def _start_import(life):
    # It is slow enough to meet the next accidents.
    order = {"region": "provider", "source_bucket": "old", "bytes_per_second": 50_000}
    return _add_endpoint(life) and life.main.admin.post("imports/", bucket="plain", **order)


def _finish_import(life, site):
    reply = site.admin.get("imports/plain/")
    if reply.status == 404 or reply.get("state") == "done":
        return True
    if reply.get("state") == "cancelled" and _start_import(life):
        life.procedures[life.main, "import"] = partial(_finish_import, life, life.main)
        return life.main is not site
    site.admin.post(f"imports/plain/{'cancel' if reply.get('state') == 'paused' else 'finish'}/")
    return False


@at_rest
def imported_objects_have_arrived(life):
    for place, witness in life.state(Provider).imported.items():
        if witness.period == life.model.period - 1 and not witness.is_in_doubt:
            assert life.model.possible(place) != [None], f"lost: {place} was not imported"


@episode(weight=3)
def objects_move_to_the_provider(lot):
    then = lot.one("provider_is_down", "bring_objects_back", "wait 1")
    return [f"move_to_provider {lot.one('sealed', 'versions')}", "pass_hours 2", then]


@episode(weight=2)
def a_bucket_is_imported(lot):
    return ["import_objects", "get 2 plain imported/same", lot.one("provider_is_down", "go_on")]
