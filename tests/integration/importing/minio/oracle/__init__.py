"""Compares a takeover with the real MinIO whose drives it takes over.

A seed draws a MinIO and a history of operations (`histories`). The test records MinIO's answers to
a set of requests (`questions`, `answers`), and repeats these requests at each stage of the takeover
(`stages`). The answers must be equal, except for `documented_differences` and `minio_deviations`.
"""
