"""Another region takes over."""
