"""Commands that are more than one request: they ask, wait, or read and write files."""
