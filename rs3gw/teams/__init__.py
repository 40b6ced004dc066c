"""Manages teams: S3 accounts whose members look after their own keys and colleagues.

Begin with `services`, which creates teams and changes their members. `invitations` admits new
members, and `applications` manages the keys of a team's programs.
"""
