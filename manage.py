#!/usr/bin/env python
"""The command `rs3gw`, for a checkout."""

import sys

from rs3gw.__main__ import main
from rs3gw.server.devcluster import demo_node

if __name__ == "__main__":
    demo_node.adopt(sys.argv[1:])
    main()
