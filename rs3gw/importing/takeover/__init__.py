"""The jobs that end a takeover of MinIO's drives. They run on the node that has the drives.

The check (`recheck`) compares the objects that release 0.5.0 copied with the entity tags and
checksums that MinIO recorded, and repairs wrong or missing copies. As part of the check,
`client_copies` repairs the copies that clients have made of wrong objects, and `older_regions`
resends the repairs to regions that were upgraded later.

The removal (`file_removal`) deletes the files of MinIO that are no longer needed, through
`key_removal` and `file_deletion`. `removal_plan` previews the removal.
"""
