"""Provides the tags and filters that the admin's templates use."""
