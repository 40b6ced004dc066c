"""The manual inside the admin: its pages, its search, and the links that lead to them.

A file of the manual is named by its path in the repository, such as `docs/guide/install.md`.
Messages spell it in the same way, and the admin serves it at `/admin/docs/guide/install.md`.
"""
