"""Makes a change that one member has acknowledged visible to the clients of all others.

`change_notes` is the writer's side. On the reader's side, `promise_requests` learns what may be
missing and `latest_changes` fetches it. `replication.log.core.promises` explains the protocol.
"""
