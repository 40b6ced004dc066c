"""The other pages, and all pages in each theme and width, on a node in this process."""
