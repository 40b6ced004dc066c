"""One life of two mirrored sites."""
