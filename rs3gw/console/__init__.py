"""Provides the frame of the admin, and its pages about the node as a whole.

`site` is Django's admin site, with `overview` as its first page. `navigation` builds the menu, and
`page_catalog` lists all pages. Other packages add their own pages in modules named `admin`.
"""
