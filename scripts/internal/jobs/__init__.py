"""`scripts/test --release` and `--soak`, which run the jobs of jobs.toml."""
