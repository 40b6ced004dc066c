"""Django app of people."""

from django.apps import AppConfig, apps
from django.db.models.signals import m2m_changed, post_migrate, post_save


class PeopleConfig(AppConfig):
    name = "rs3gw.people"
    label = "people"
    verbose_name = "People"

    def ready(self) -> None:
        from django.contrib.auth.models import User

        from rs3gw.people import services, sources

        # Django sends the signal for each app with models, and creates its permissions then.
        last = [app for app in apps.get_app_configs() if app.models_module][-1]
        post_migrate.connect(services.sync_role_permissions, sender=last)
        post_save.connect(sources.forget_people, sender=User)
        post_save.connect(sources.forget_people, sender=self.get_model("Person"))
        m2m_changed.connect(sources.forget_people, sender=User.groups.through)
