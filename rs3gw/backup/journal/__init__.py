"""The journal: an append-only log of the database's changes since its backup on the object disks.

A node without enough peers keeps a backup of its database on its own object disks, and this journal
beside the backup, so that the loss of the database loses no acknowledged write.

Database triggers record the key of each changed row (`notes`). Before the node answers a request,
`writing` appends those rows to files on the disks (`segments`). A recovery restores the backup, and
`replay` applies the journal to it. `opening` turns the journal on and off.
"""
