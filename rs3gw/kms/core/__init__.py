"""Makes the decisions about named encryption keys, as pure functions without I/O."""
