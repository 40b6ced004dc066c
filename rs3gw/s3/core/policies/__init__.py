"""Authorization: policies and access control lists."""
