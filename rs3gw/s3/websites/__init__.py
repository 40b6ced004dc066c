"""Serves buckets as static websites.

`site_hosts` finds the website of a host name, and `site_objects` reads its objects. The view that
uses both is `rs3gw.s3.website_view`.
"""
