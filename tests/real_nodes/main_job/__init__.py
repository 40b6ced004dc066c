"""The main job of the product on real processes, as a part of `make test`."""
