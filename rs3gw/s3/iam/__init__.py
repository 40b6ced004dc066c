"""The IAM API: an account manages its own users, keys, groups and policies."""
