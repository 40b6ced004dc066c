"""Registers the console's admin pages: Django imports this module at the start."""

from rs3gw.console import (  # noqa: F401
    audit_page,
    effective_settings,
    first_steps,
    navigation,
    nodes,
    overview_buttons,
    search,
    task_page,
    work_page,
)
from rs3gw.console.checklist import checklist_buttons  # noqa: F401
from rs3gw.console.manual import manual_search, manual_views  # noqa: F401
