"""The forms that ask for a one-time code; they refuse one that was used on another node."""

from typing import Any

from allauth.mfa import app_settings
from allauth.mfa.adapter import get_adapter
from allauth.mfa.base import forms
from allauth.mfa.models import Authenticator
from allauth.mfa.utils import decrypt
from django.contrib.auth.models import User

from rs3gw.common import clock
from rs3gw.common.slots import Slot
from rs3gw.people.core.one_time_code_steps import matching_time_step

# Records for all nodes that a person has used the code of a time step; False if it was used before.
claim_time_step: Slot[[User, int], bool] = Slot()


def _reject_reused_code(form: Any, code: str) -> str:
    if form.authenticator.type != Authenticator.Type.TOTP:
        return code
    now_step = int(clock.now() // app_settings.TOTP_PERIOD)
    # One more, because a step may have ended since allauth accepted the code.
    margin = app_settings.TOTP_TOLERANCE + 1
    steps = range(now_step - margin, now_step + margin + 1)
    step = matching_time_step(code, decrypt(form.authenticator.data["secret"]), steps)
    if step is not None and not claim_time_step(form.user, step):
        raise get_adapter().validation_error("incorrect_code")
    return code


class AuthenticateForm(forms.AuthenticateForm):  # type: ignore[misc]
    def clean_code(self) -> str:
        return _reject_reused_code(self, super().clean_code())


class ReauthenticateForm(forms.ReauthenticateForm):  # type: ignore[misc]
    def clean_code(self) -> str:
        return _reject_reused_code(self, super().clean_code())
