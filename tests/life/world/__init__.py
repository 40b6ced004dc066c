"""What the product runs on: machines, drives and lines, in namespaces of their own."""
