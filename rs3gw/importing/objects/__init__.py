"""Stores the object versions that an import fetches, whichever source they come from.

`import_source` says what a source must offer, and `fetched_objects` stores one version. For exact
imports, `exact_versions` keeps the ids, dates and locks of all versions of a key.
`version_corrections` replaces the bytes of a version that was imported wrongly.
"""
