"""The suite `volume_harm`: `cases` draws them, `runner` plays each `scenario` on a shared `site`,
and `expected` judges the harm. `comparison` has the histories of ordinary programs."""
