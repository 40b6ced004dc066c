"""The background jobs that verify the objects imported from MinIO's drives, and free the drives.

In a *takeover*, an rs3gw node starts on the drives of a stopped MinIO, and imports the objects into
its own format. Two jobs can follow. Both run on that node, because no other can read the drives.

The check (`recheck`) exists because rs3gw 0.5.0 did not verify its imports, and could store wrong
bytes. The job compares the imported objects with MinIO's checksums, and imports wrong or missing
objects again. It then repairs two consequences:

- S3 clients may have copied a wrong object to other keys. `client_copies` repairs those copies.
- A region that ran 0.5.0 may have refused a repaired object. `refused_corrections` sends it again.

The removal (`file_removal`) deletes MinIO's files of the imported objects. For each batch of keys,
`key_removal` verifies the imported objects, and `file_deletion` deletes the files. `removal_plan`
gives the operator a preview.
"""
