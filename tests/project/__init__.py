"""Rules that the source files, the manual and the deployment files must keep."""
