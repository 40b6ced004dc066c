"""Provides what the admin's pages of all packages share: lists, forms, buttons and middleware.

Begin with `pages`, which registers a page that has no model, and `admin`, which has the shared
parts of pages.
"""
