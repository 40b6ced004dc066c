"""`rs3gw backup open` brings back deleted objects, as docs/reference/backup.md says."""

import requests

from tests.probe.cluster import LightCluster
from tests.probe.objects import body_of
from tests.probe.released_code import FORMAT_2, code_of
from tests.probe.shop import opened_backup


def test_backup_of_earlier_release_is_served_temporarily_and_leaves_no_files(
    tmp_path, tmp_path_factory
):
    key, file, body = tmp_path / "key", tmp_path / "file", body_of("cat", 200_000)
    key.write_text("only for this test, and long enough")
    earlier = code_of(FORMAT_2, tmp_path_factory.mktemp("earlier"))
    with LightCluster(topology="eu-west-1:1", manage=earlier) as region:
        [node] = region.nodes
        live = region.s3(node)
        live.create_bucket(Bucket="photos")
        live.put_object(Bucket="photos", Key="cat", Body=body)
        with_key = [str(file), "--key-file", str(key)]
        region.manage(node["node_id"], "backup", "create", *with_key, "--with-bodies")
        live.delete_object(Bucket="photos", Key="cat")

        with opened_backup(node, *with_key, "--dir", tmp_path) as shown:
            own_key = region.client_with(shown, shown["access_key"], shown["secret_key"])
            for client in (own_key, region.s3(shown)):
                assert client.get_object(Bucket="photos", Key="cat")["Body"].read() == body
            login = shown["admin_user"], shown["admin_password"]
            answer = requests.post(f"{shown['s3_url']}/api/confirmation", auth=login, timeout=30)
            assert "RS3GW_STAY_UNCONFIRMED" in answer.text

        assert sorted(tmp_path.iterdir()) == [file, key]
        assert live.list_objects_v2(Bucket="photos")["KeyCount"] == 0
