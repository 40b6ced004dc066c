"""Lets a process that a test starts hash passwords once, not a million times.

Passwords of tests protect nothing, and a node's first admin and each login cost a second.
`sitecustomize` runs this file, in former releases too.
"""

import sys
from importlib.machinery import PathFinder, SourceFileLoader


class QuickHashers(SourceFileLoader):
    """Finds and loads Django's hashers, so that a process without Django does not import it."""

    @classmethod
    def find_spec(cls, name, path=None, target=None):
        if name != "django.contrib.auth.hashers":
            return None
        spec = PathFinder.find_spec(name, path)
        spec.loader = cls(name, spec.origin)
        return spec

    def exec_module(self, module):
        super().exec_module(module)
        module.PBKDF2PasswordHasher.iterations = 1


sys.meta_path.insert(0, QuickHashers)
