"""Records every change, and copies it to the region's other nodes and to other regions.

Begin with `log`: each change is an event in a node's log, from which it is sent to other nodes.
`repair` finds what a node has missed nevertheless, and `regions` adds the rules that copy buckets
to other regions. `engine` and `manager` have the classes for Python programs, which README.md
shows. docs/internals/architecture.md follows one write through this package.
"""
