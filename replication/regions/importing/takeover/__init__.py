"""The jobs that end a takeover of MinIO's drives. They run on the node that has the drives.

`recheck` compares what release 0.5.0 has copied with MinIO's records, and repairs it;
`client_copies` does that for the copies that clients have made since, and `older_regions` sends the
repairs again to a region that was upgraded later. `file_removal` removes the files that are no
longer needed, through `key_removal` and `file_deletion`. `removal_plan` says beforehand which.
"""
