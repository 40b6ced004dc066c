"""Runs the processes of a node: the web processes, the worker and the embedded broker.

Begin with `supervisor`, the main process of `rs3gw serve`. Each `web_process` runs the HTTP server
in `http`, which passes requests to `app`. `beat` starts the worker's scheduled tasks. `devcluster`
runs several nodes on one machine.
"""
