"""The state of replication: backlog, lag, failures, and the progress of members."""
