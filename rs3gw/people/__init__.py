"""Manages the people and programs that log in to the admin and REST: roles, logins and tokens.

Begin with `services`, which creates and changes people. `login` is the login page, and
`api_authentication` checks REST requests. The users of S3 are in `rs3gw.s3.accounts`.
"""
