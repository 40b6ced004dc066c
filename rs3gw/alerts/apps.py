"""Django app of alerts."""

from django.apps import AppConfig


class AlertsConfig(AppConfig):
    name = "rs3gw.alerts"
    label = "alerts"
    verbose_name = "Alerts"
