"""The main tasks in a browser, on a node in this process."""
