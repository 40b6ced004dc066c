"""Django app of bucket notifications."""

from django.apps import AppConfig


class NotificationsConfig(AppConfig):
    name = "rs3gw.notifications"
    label = "notifications"

    def ready(self) -> None:
        from cluster.services import hooks
        from replication.log import notification_hooks, registers
        from rs3gw.alerts import measuring
        from rs3gw.notifications import capture, delivery, peers, status, targets

        registers.define(targets.SCOPE, targets.apply)
        notification_hooks.attach, notification_hooks.receive = capture.attach, capture.receive
        notification_hooks.wake = delivery.wake
        hooks.on_leaving.append(peers.hand_over)
        measuring.sources.append(status.measures)
