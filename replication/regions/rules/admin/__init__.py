"""Provides the admin's pages for replication rules: `rule_pages`, with the form in `rule_form`."""
