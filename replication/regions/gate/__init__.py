"""The gate that every change from another region passes.

`batches` takes a batch through it. `buckets` decides which bucket a change may go to, `rights` what
it may do there, and `protection` keeps locked and protected versions. With `permission`, a sender
asks before it sends.
"""
