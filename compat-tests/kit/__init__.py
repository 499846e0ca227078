"""What `run` needs for other people's clusters and builds."""
