"""Checks every change that arrives from another region, before this region applies it.

`batches` takes a batch through this check, which is called the gate. `destination_buckets` decides
which bucket a change may go to, `change_rights` what it may do there, and `lock_and_history_checks`
protects locked and kept versions. With `permission_queries`, a sender asks before it sends.
"""
