"""Encodes and decodes the files of backups and of the journal, without any I/O."""
