#!/usr/bin/env python
"""The command `rs3gw`, for a checkout."""

from rs3gw.__main__ import main

if __name__ == "__main__":
    main()
