"""The suite `combinations`: `cases` draws them, `workload` makes tasks of them, `runner` runs those, `expected` says what must result."""
