"""Callbacks through which a package calls one above it. `rs3gw.wiring` connects all of them."""

from collections.abc import Callable


class Slot[**P, R]:
    """A function whose signature is declared here and whose implementation is in a higher layer.

    Declare it as `name: Slot[[Argument], Result] = Slot()`, and call it like a function.
    """

    def __init__(self) -> None:
        self._function: Callable[P, R] | None = None

    def connect(self, function: Callable[P, R]) -> None:
        assert self._function in (None, function), "This slot is already connected."
        self._function = function

    def is_connected(self) -> bool:
        return self._function is not None

    def __call__(self, *args: P.args, **kwargs: P.kwargs) -> R:
        if self._function is None:
            raise NotImplementedError("This slot is not connected. Connect it in rs3gw/wiring.py.")
        return self._function(*args, **kwargs)
