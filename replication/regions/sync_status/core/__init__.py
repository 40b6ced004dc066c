"""Pure decisions about the sync status."""
