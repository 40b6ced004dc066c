"""Django application of replication."""

from django.apps import AppConfig
from django.db.models.signals import post_migrate


class ReplicationConfig(AppConfig):
    name = "replication"
    verbose_name = "Replication"

    def ready(self) -> None:
        from replication.regions.agreed import rule_owners
        from replication.regions.grants import earlier_rules
        from replication.repair.anti_entropy import database_triggers
        from rs3gw.bodies.census import body_triggers

        post_migrate.connect(database_triggers.install, sender=self)
        post_migrate.connect(body_triggers.install, sender=self)
        post_migrate.connect(rule_owners.after_migration, sender=self)
        post_migrate.connect(earlier_rules.after_migration, sender=self)
