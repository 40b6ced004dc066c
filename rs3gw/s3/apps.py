"""Django application of the S3 endpoint."""

from typing import TYPE_CHECKING

from django.apps import AppConfig

if TYPE_CHECKING:
    from replication.core.rules import Rule
    from replication.regions.insight.rule_draft import S3Call
    from rs3gw.storage.core.objects import ObjectHeaders
    from rs3gw.storage.models import Bucket


class S3Config(AppConfig):
    """The S3 endpoint and its access keys."""

    name = "rs3gw.s3"
    label = "s3"
    verbose_name = "S3"

    def ready(self) -> None:
        from cluster.services import hooks
        from replication.jobs.turns import kinds
        from replication.models import CopyKind
        from replication.regions import grant_rows
        from replication.regions.gate import s3_rules
        from replication.regions.importing import storing
        from replication.regions.insight import rule_draft
        from rs3gw.s3 import arriving_changes, quotas
        from rs3gw.s3.accounts import access_keys, last_use, policies, sessions, users
        from rs3gw.s3.objects import emptying, jobs, moving, restoring
        from rs3gw.storage import quota_usage

        access_keys.define_registers()
        _define_tiers()
        policies.define_registers()
        sessions.define_registers()
        kinds[CopyKind.EMPTY] = jobs.kind(emptying.empty_bucket, "empty")
        kinds[CopyKind.RESTORE] = jobs.kind(restoring.restore_objects, "restore")
        kinds[CopyKind.MOVE] = jobs.kind(moving.move_objects, "move")
        kinds[CopyKind.DELETE] = jobs.kind(moving.delete_objects, "delete-objects")
        s3_rules.connect(arriving_changes.BucketRules())
        storing.bucket_defaults.append(_apply_defaults)
        hooks.gossip_sections[last_use.SECTION] = (last_use.for_gossip, last_use.save_from_gossip)
        grant_rows.directories.append(users.account_of)
        rule_draft.define_s3(_s3_call)
        quota_usage.account_quotas.append(quotas.of_accounts)


def _define_tiers() -> None:
    from replication.jobs.turns import Kind, kinds
    from replication.log import moved_bodies, registers
    from replication.models import JobKind
    from replication.repair.healing import scrub
    from rs3gw.s3.tiers import classes, job, reading

    registers.define(classes.SCOPE, classes.apply_register)
    kinds[JobKind.TIERS] = Kind(work=job.work)
    moved_bodies.readers.append(reading.read)
    scrub.moved_checks.append(reading.scrub)


def _s3_call(rule: "Rule") -> "S3Call":
    # Imported when needed, because not every process serves S3.
    from rs3gw.s3.replication_rules import operations as replication_rules

    return replication_rules.aws_command_of(rule)


def _apply_defaults(bucket: "Bucket", headers: "ObjectHeaders") -> "ObjectHeaders":
    from rs3gw.s3.objects import admin_actions

    return admin_actions.apply_defaults(bucket, headers)
