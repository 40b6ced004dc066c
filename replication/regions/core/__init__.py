"""Pure decisions that several features of regions share."""
