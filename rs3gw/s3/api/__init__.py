"""REST API of users, access keys, objects and bucket settings."""
