"""Writes, finds, reads and deletes the files of a region's backups at their destination.

A pack is an encrypted file with parts of many objects or of the index, and a head names the packs
of one backup. Begin with `pack_store`. `packer` writes packs, `pack_reads` reads them, and `expiry`
deletes those that no backup needs. This package knows nothing of nodes.
"""
