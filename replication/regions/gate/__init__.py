"""The gate that every change from another region passes.

`batches` takes a batch through it. `destination_buckets` decides which bucket a change may go to,
`change_rights` what it may do there, and `protection` keeps locked and protected versions. With
`permission`, a sender checks before it sends.
"""
