"""Makes the decisions about storage classes and the copies in them, without any I/O."""
