"""S3's view of a bucket's replication rules. Outside S3, the rules are edited directly."""

from rs3gw.s3.replication_rules import operations as replication_rules
from rs3gw.s3.setting_handlers.handler_base import S3SettingHandler


class Handler(S3SettingHandler):
    form = None
    get = staticmethod(replication_rules.get_replication)
    put = staticmethod(replication_rules.put_replication)
    delete = staticmethod(replication_rules.delete_replication)
