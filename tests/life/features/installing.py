"""The first day: sites are set up as the guide says, and get accounts, buckets and objects."""

from tests.life.feature_kit import must, required_step
from tests.life.features import members, resting, second_site
from tests.life.model import Place
from tests.life.s3_users import ACCOUNTS, Buckets, ask, balanced, new_body, put_object
from tests.life.world.http_calls import secret_of


@required_step
def install(life):
    for site in life.sites:
        members.build_site(life, site)
    _create_buckets(life, life.main.admin)
    life.run_hooks("start")
    for bucket in life.state(Buckets).owners:
        for number, (key, size) in enumerate(zip("abc", ("tiny", "small", "large"), strict=True)):
            body = new_body(life, bucket, size)
            must(put_object(life, balanced(life, number), Place(bucket, key), body))
    second_site.connect(life)
    if life.installation.release == "this":
        resting.recover(life)
    else:
        # The laws of a rest ask for what only this release says.
        life.wait(8)


def _create_buckets(life, node):
    for account in ACCOUNTS:
        must(node.post("s3-users/", user_id=account))
        key = {"access_key_id": account, "secret_key": secret_of(account)}
        must(node.post("access-keys/", owner=account, **key))
    for bucket in life.state(Buckets).owners:
        must(ask(life, node, "PUT", Place(bucket, "")))
    enabled = b"<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>"
    must(ask(life, node, "PUT", Place("versions", ""), {"versioning": ""}, body=enabled))
