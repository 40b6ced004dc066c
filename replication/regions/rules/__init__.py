"""Replication rules: saving, previews and revisions."""
