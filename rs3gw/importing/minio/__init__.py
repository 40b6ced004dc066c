"""Moving from MinIO: its buckets, settings, users, groups and policies become ours.

They come from the exports of a running MinIO (`services`), or from the drives of a stopped one
(`volume_survey` looks first, then `volume_import` takes them).
"""
