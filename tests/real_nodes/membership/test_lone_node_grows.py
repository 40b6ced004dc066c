"""A node that began without a cluster secret gets TLS, a neighbour, a standby and a restore."""

import secrets
import shlex

from tests.helpers.nodes.cluster import wait_until
from tests.helpers.nodes.lone_nodes import (
    BUCKET,
    SECONDS,
    lone_node,
    wait_for_encrypted_objects,
    write_encrypted_objects,
)
from tests.helpers.nodes.machines import token_in

NOBODY = "http://127.0.0.1:9"
TOTP_SECRET = "JBSWY3DPEHPK3PXP"
ADD_PERSON = f"""
from allauth.mfa.totp.internal.auth import TOTP
from rs3gw.people.services import make_person
TOTP.activate(make_person(username="olga", role="viewer", password="x" * 20), "{TOTP_SECRET}")
"""
SHOW_SECOND_FACTORS = """
from allauth.mfa.models import Authenticator
from rs3gw.people.services import decrypt_second_factor
print([decrypt_second_factor(one.data["secret"]) for one in Authenticator.objects.all()])
"""


def run_python(machine, code):
    return machine.shell(f"rs3gw shell -c {shlex.quote(code)}")


def test_neighbour_and_standby_can_use_what_the_lone_node_has_encrypted(tmp_path):
    with lone_node() as sites:
        first, key = sites.first, sites.first.printed_key
        write_encrypted_objects(first)
        for name in ("scheduled", "by-hand"):
            (tmp_path / name).mkdir()
        upload = {"Bucket": BUCKET, "Key": "parts"}
        begun = first.s3(key).create_multipart_upload(**upload, ServerSideEncryption="AES256")
        upload["UploadId"] = begun["UploadId"]
        part = first.s3(key).upload_part(**upload, PartNumber=1, Body=b"begun alone")
        run_python(first, ADD_PERSON)
        first.api("PUT", "/api/notification-targets/hook", {"endpoint": NOBODY})
        first.shell(f"rs3gw backup schedule {tmp_path}/scheduled")

        sites.turn_cluster_on(RS3GW_CLUSTER_TLS="auto")
        token = token_in(first.shell("rs3gw join-token create --approved"))
        second = sites.start_by_setup("east-2", token)

        assert second.api("GET", "/api/notification-targets/hook")["name"] == "hook"
        assert TOTP_SECRET in run_python(second, SHOW_SECOND_FACTORS)
        wait_for_encrypted_objects(second, key)
        s3 = second.s3(key)
        wait_until(
            lambda: s3.list_multipart_uploads(Bucket=BUCKET).get("Uploads"), SECONDS, "the upload"
        )
        parts = {"Parts": [{"PartNumber": 1, "ETag": part["ETag"]}]}
        s3.complete_multipart_upload(**upload, MultipartUpload=parts)
        assert s3.get_object(Bucket=BUCKET, Key="parts")["Body"].read() == b"begun alone"
        second.shell("rs3gw backup now")

        # The neighbour invites, so it is the one that sends the keys.
        token = token_in(second.shell("rs3gw mirror invite"))
        west = sites.start_by_setup("west-1", f"{token} --region eu-west-1")
        wait_for_encrypted_objects(west, key)

        # The neighbour's backup does not contain the first node's secret key.
        backup = f"{tmp_path}/by-hand --key-file {tmp_path}/key"
        (tmp_path / "key").touch(0o600)
        (tmp_path / "key").write_text(secrets.token_hex(32))
        second.shell(f"rs3gw backup create {backup} --with-bodies")
        spare = sites.start_by_setup("east-3", f"--restore {backup} --rehearsal --dir .")
        wait_for_encrypted_objects(spare, key)
