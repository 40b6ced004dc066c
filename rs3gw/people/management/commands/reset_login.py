"""`rs3gw reset_login`: gives a person a new password, and removes the second factor."""

import secrets
from typing import Any

from django.contrib.auth import get_user_model
from django.core.management.base import CommandError, CommandParser

from rs3gw.common.management_command import ReportCommand, add_json_option
from rs3gw.people import services
from rs3gw.people.core.roles import Role

PASSWORD_BYTES = 12


class Command(ReportCommand):
    help = "Give somebody a new password for the admin, and remove the second factor."

    def add_arguments(self, parser: CommandParser) -> None:
        parser.add_argument("username")
        parser.add_argument("--admin", action="store_true", help="make the person an admin too")
        add_json_option(parser)

    def handle(self, *args: Any, **options: Any) -> None:
        user = get_user_model().objects.filter(username=options["username"]).first()
        if user is None:
            names = ", ".join(get_user_model().objects.values_list("username", flat=True)[:20])
            raise CommandError(f"There is no user {options['username']}. Users: {names or '-'}")
        password = secrets.token_urlsafe(PASSWORD_BYTES)
        role = Role.ADMIN if options["admin"] else None
        services.change_person(user, password=password, is_active=True, role=role)
        if services.has_second_factor(user):
            services.remove_second_factor(user)
        lines = [
            f"{user.get_username()} can log in on this node with the password",
            password,
            "Change the password after the login, and set up a second factor again.",
        ]
        self.show({"username": user.get_username(), "password": password}, lines)
