"""Whether programs are as new as their source, by the list of sources that cargo puts beside each."""

import pathlib

REPOSITORY = pathlib.Path(__file__).resolve().parents[2]


def older_than_source(directory: pathlib.Path) -> dict[str, str]:
    """Programs in `directory` that are older than a file they are made of: that file."""
    found = {}
    for listed in sorted(directory.glob("*.d")):
        program = next((path for path in (listed.with_suffix(""), listed.with_suffix(".so")) if path.is_file()), None)
        if program is None:
            continue
        built = program.stat().st_mtime
        text = listed.read_text()
        if not text.endswith("\n"):  # another cargo process is rewriting it
            continue
        made, _, sources = text.partition(": ")
        # A folder of programs may have come here from another checkout.
        checkout = f"{pathlib.Path(made).parents[2]}/"
        for name in sources.replace("\\ ", "\0").split():
            source = REPOSITORY / name.replace("\0", " ").removeprefix(checkout)
            if not source.exists() or source.stat().st_mtime > built:
                found[program.name] = str(source.relative_to(REPOSITORY)) if source.is_relative_to(REPOSITORY) else str(source)
                break
    return found
