"""The secrets that members sign with, from the database.

Before the first rotation the table is empty, and RS3GW_CLUSTER_SECRET signs.
"""

from django.db.models import Exists

from cluster import conf
from cluster.core.signing_secrets import ClusterSecret, secret_usage, signing_secret
from cluster.models import ClusterSecret as Row
from rs3gw.common import clock
from rs3gw.common.commit_detection import cached_while_quiet
from rs3gw.common.crypto import secretbox
from rs3gw.common.errors import SealError

PURPOSE = "rotated-cluster-secret"
HAS_SECRETS = Exists(Row.objects.all())
FIELDS = ("name", "sealed", "made_by", "made_at_ms", "signs_from_ms", "ends_at_ms")


@cached_while_quiet
def stored_secrets() -> dict[ClusterSecret, str]:
    """Return the known secrets and their texts, oldest first.

    Secrets that another RS3GW_CLUSTER_SECRET encrypted belong to another cluster, and are left out.
    """
    texts = {}
    for fields in Row.objects.order_by("made_at_ms", "name").values(*FIELDS):
        secret = ClusterSecret(**fields)
        text = decrypt_secret(secret)
        if text:
            texts[secret] = text
    return texts


def decrypt_secret(secret: ClusterSecret) -> str:
    """Return the text of a secret, "" if it belongs to another cluster."""
    try:
        return secretbox.unseal_from_cluster(secret.sealed, purpose=PURPOSE).decode()
    except SealError:
        return ""


def refresh_keys(*, is_any: bool) -> None:
    """Update the secrets with which this process signs and verifies.

    `is_any` says whether the table has rows; selectors read that with their own query.
    """
    texts = stored_secrets() if is_any and conf.is_enabled() else {}
    if not texts:
        conf.keys.forget()
        return
    now_ms = clock.now_ms()
    accepted = [text for secret, text in texts.items() if secret.is_accepted(now_ms)]
    conf.keys.learn(
        texts[signing_secret(texts)],
        accepted=reversed(accepted),
        ended=set(texts.values()) - set(accepted),
        label=secret_usage(texts).to_label(),
    )
