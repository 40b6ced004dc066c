"""Named encryption keys are rotated, disabled and erased. No kept version loses its key."""

from tests.life import s3_users
from tests.life.feature_kit import (
    advice,
    at_start,
    early_step,
    episode,
    must,
    only_if,
    option,
    step,
    until_rest,
)
from tests.life.features.keeping import HISTORY, LOCKS
from tests.life.model import Place

KEYS = option("keys")
DEFAULT = b"""<ServerSideEncryptionConfiguration><Rule><ApplyServerSideEncryptionByDefault>
<SSEAlgorithm>aws:kms</SSEAlgorithm><KMSMasterKeyID>main</KMSMasterKeyID>
</ApplyServerSideEncryptionByDefault></Rule></ServerSideEncryptionConfiguration>"""


@at_start
def encrypt_by_default(life):
    if life.installation.has(KEYS):
        node, bucket = life.main.admin, Place("sealed", "")
        must(node.post("encryption-keys/", account="bob", name="main"))
        must(s3_users.ask(life, node, "PUT", bucket, {"encryption": ""}, body=DEFAULT))


@step
def rotate_key(life):
    only_if(life.main.admin.post("encryption-keys/bob/main/rotate/"))


@step
def disable_key(life):
    life.disturb()
    node = life.main.admin
    life.model.has_disabled_a_key = True
    only_if(node.post("encryption-keys/bob/main/disable/"))
    assert not node.s3("bob", "GET", "/sealed/c"), f"let in: {node} reads with a disabled key"


@until_rest
def the_key_is_enabled_again(life):
    """A restore may disable it once more."""
    for site in life.sites if life.installation.has(KEYS) else ():
        if site.admin.get("encryption-keys/bob/main/").get("state", "enabled") != "enabled":
            yield f"key: {site} answers {site.admin.post('encryption-keys/bob/main/enable/')}"


@early_step
def order_erasure(life):
    """The operator wants to erase a key that a protected version needs."""
    only_if(life.is_calm and _protects_versions(life.installation))
    node, name = life.main.admin, f"old-{life.step_count}"
    must(node.post("encryption-keys/", account="alice", name=name))
    header, place = "x-amz-server-side-encryption", Place("versions", "kept")
    for headers in ({header: "aws:kms", f"{header}-aws-kms-key-id": name}, {}):
        body = s3_users.new_body(life, "versions", "small")
        must(s3_users.put_object(life, node, place, body, headers))
    node.post(f"encryption-keys/alice/{name}/deletion/", wait_days=7, loses_objects=True)


@advice("encryption_keys_pending_deletion")
def cancel_erasures(life, node):
    for key in node.rows("encryption-keys/"):
        path = f"encryption-keys/{key['account']}/{key['name']}"
        if node.rest("DELETE", f"{path}/deletion/"):
            node.post(f"{path}/enable/")


def _protects_versions(installation):
    has = installation.has
    return installation.link != "rules" and has(KEYS) and (has(HISTORY) or has(LOCKS))


@episode(lambda one: one.has(KEYS), weight=3)
def a_key_changes(lot):
    return [lot.one("rotate_key", "disable_key"), lot.pause()]


@episode(_protects_versions, weight=2)
def a_needed_key_is_to_be_erased(_):
    return ["order_erasure", "pass_hours 200", "pass_hours 24"]
