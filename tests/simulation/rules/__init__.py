"""Rules between simulated regions and a real MinIO, judged by a model of the manual."""
