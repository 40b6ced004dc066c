"""MinIO's client `mc` works with real nodes."""

import json

from tests.helpers.minio_server import Mc

# Each command of `mc`, and a part of what it prints.
DAILY = r"""
ready new | is ready
ping -c 1 new | status=ok
mb new/daily | created
mb --with-lock new/daily-locked | created
version enable new/daily | enabled
cp -q --tags team=red --attr color=blue files/a new/daily/a | new/daily/a
put -q --part-size 5MiB large new/daily/large | new/daily/large
pipe -q new/daily/piped | 5 bytes
mv -q new/daily/piped new/daily/moved | new/daily/moved
cat new/daily/moved | piped
head -n 1 new/daily/a | first
get -q new/daily/a fetched | fetched
mirror -q -a files new/daily/mirror | new/daily/mirror/a
ls -r new/daily | mirror/a
tree new/daily | mirror
du new/daily | 4 objects
stat new/daily/a | blue
find new/daily --tags team=red | new/daily/a
find new/daily --versions --metadata X-Amz-Meta-Color=blue | new/daily/a
tag set new/daily/a team=green | Tags set
tag list new/daily/a | green
share download new/daily/a | X-Amz-Signature
rm new/daily/a | delete marker
ls --versions new/daily/a | v2 DEL
undo new/daily/a | reverted
anonymous set download new/daily | download
anonymous get new/daily | download
ilm rule add --expire-days 30 --noncurrent-expire-days 7 new/daily | added
ilm rule export new/daily | "Days":30
encrypt set sse-s3 new/daily | successfully
retention set --default governance 1d new/daily-locked | GOVERNANCE
cp -q new/daily/a new/daily-locked/a | new/daily-locked/a
retention info new/daily-locked/a | GOVERNANCE
legalhold set new/daily-locked/a | successfully
legalhold clear new/daily-locked/a | successfully
rm -r --force --versions --bypass new/daily-locked | Removed
rb new/daily-locked | Removed
"""


def test_common_mc_commands_work(cluster, east, tmp_path):
    keys = cluster.report["access_key"], cluster.report["secret_key"]
    mc = Mc(tmp_path, "new", east[0]["s3_url"], *keys)
    (tmp_path / "files").mkdir()
    (tmp_path / "files" / "a").write_text("first\nsecond\n")
    (tmp_path / "large").write_bytes(bytes(6 * 2**20))
    for line in DAILY.strip().splitlines():
        command, expected = line.split(" | ")
        assert expected in mc(command, given="piped"), command
    assert mc("diff files new/daily/mirror") == ""
    assert json.loads(mc("mirror --json files new/daily/mirror"))["transferred"] == 0
    assert "no MinIO admin API" in mc("admin info new", check=False)
    assert "Removed" in mc("rb --force new/daily")
