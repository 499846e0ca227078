"""The long runs, scripts/compat and scripts/soak: `plan` reads the parts, `running` runs one, and `results` keeps and summarizes the outcomes."""
