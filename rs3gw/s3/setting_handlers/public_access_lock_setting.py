"""Which blocks of public access staff have set. Saving `public_access_block` writes it."""

from rs3gw.s3.setting_handlers.handler_base import JsonSettingHandler


class Handler(JsonSettingHandler):
    form = None
