"""Django application of replication."""

from django.apps import AppConfig
from django.db.models.signals import post_migrate


class ReplicationConfig(AppConfig):
    name = "replication"
    verbose_name = "Replication"

    def ready(self) -> None:
        from replication import job_kinds, receivers
        from replication.jobs import registers
        from replication.regions import applied_registers, earlier_rules, grant_rows, rule_owners
        from replication.regions.failover import decisions, drills
        from replication.regions.openings import services as openings
        from replication.regions.refusals import refused_buckets
        from replication.regions.refusals import services as refusals
        from replication.repair.anti_entropy import triggers

        applied_registers.define_registers()
        registers.define_registers()
        decisions.define_registers()
        drills.define_registers()
        grant_rows.define_registers()
        openings.define_registers()
        refusals.define_registers()
        refused_buckets.define_registers()
        job_kinds.define()
        receivers.connect()
        post_migrate.connect(triggers.install, sender=self)
        post_migrate.connect(rule_owners.after_migration, sender=self)
        post_migrate.connect(earlier_rules.after_migration, sender=self)
