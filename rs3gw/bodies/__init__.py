"""Places, counts, reads and moves the bodies of the whole region.

A body is the stored bytes of an object, named by their SHA-256. Its files are whole copies, or
pieces of an erasure code. `rs3gw.storage.disks` keeps the files of one node, and this package
decides which nodes have which files.

`placing` stores a new body, and `body_reads` reads a body from its `sources`. The `census` counts
the files and fills `body_queue` with repairs, which `steps` carries out. `transfers` sends bodies
to other nodes, where `peer_views` receives them. `core` decides, without I/O, which files a body
needs and where they belong.
"""
