"""Loads the last release beside this one. Each fork then runs one of them."""

import sys
from importlib import import_module

from tests.life.world import last_release

_LOADER = "tests.life.simulated.product"
# The product, and the packages that it registers its parts with.
_OF_ONE_RELEASE = (
    *(_LOADER, "rs3gw", "cluster", "replication"),
    *("allauth", "csp", "django", "drf_", "rest_framework", "whitenoise"),
    *("celery", "prometheus_client"),
)


def _swap_modules(others):
    names = [name for name in sys.modules if name.startswith(_OF_ONE_RELEASE)]
    taken = {name: sys.modules.pop(name) for name in names}
    sys.modules.update(others)
    return taken


def load():
    """Return a function like `product.run_command`."""
    modules = _swap_modules({})
    sys.path.insert(0, str(last_release.FOLDER))
    import_module(_LOADER).load()
    del sys.path[0]
    last_modules = _swap_modules(modules)

    def run_command(words, environment, folder):
        if last_release.VARIABLE in environment:
            _swap_modules(last_modules)
        sys.modules[_LOADER].run_command(words, environment, folder)

    return run_command
