"""Pauses and resumes all replication to other regions; begin with `region_pauses`."""
