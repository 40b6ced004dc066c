"""Pure decisions about bodies."""
