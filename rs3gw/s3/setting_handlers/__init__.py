"""Provides the parser, the form and the summary of each bucket setting.

`replication.core.setting_table` lists the settings. Each has a module `<name>_setting` with a class
`Handler`, which derives from a class in `handler_base`, and which `handlers` finds.
"""
