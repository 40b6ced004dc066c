"""Django app of bucket notifications."""

from django.apps import AppConfig


class NotificationsConfig(AppConfig):
    name = "rs3gw.notifications"
    label = "notifications"
