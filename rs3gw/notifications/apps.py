"""Django app of bucket notifications."""

from django.apps import AppConfig


class NotificationsConfig(AppConfig):
    name = "rs3gw.notifications"
    label = "notifications"

    def ready(self) -> None:
        from cluster.services import hooks
        from replication.log import notifier, registers
        from rs3gw.alerts import measuring
        from rs3gw.notifications import capture, delivery, peers, status, targets

        registers.define(targets.SCOPE, targets.apply)
        notifier.attach, notifier.receive = capture.attach, capture.receive
        notifier.wake = delivery.wake
        hooks.on_leaving.append(peers.hand_over)
        measuring.sources.append(status.measures)
