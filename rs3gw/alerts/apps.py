"""Django app of alerts."""

from django.apps import AppConfig


class AlertsConfig(AppConfig):
    name = "rs3gw.alerts"
    label = "alerts"
    verbose_name = "Alerts"

    def ready(self) -> None:
        from rs3gw.alerts import alert_registers

        alert_registers.define_registers()
