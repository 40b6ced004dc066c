"""Makes the decisions of the replication log, as pure functions without I/O or a clock.

`batch_encoding` is the format in which events travel, and `batch_results` plans the batches.
`consistency_and_quorum_sizes` says how many nodes must confirm a write.
"""
