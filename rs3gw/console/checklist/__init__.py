"""Provides the checklist "Ready for production?", which the admin's overview shows.

`readiness` finds what is left to do, and `checklist_items` lists the items. The checklist only
advises: an open item never turns the overview into a warning.
"""
