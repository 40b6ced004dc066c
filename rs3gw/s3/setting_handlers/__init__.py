"""The parser, form and summary of each bucket setting in `replication.core.setting_table`."""
