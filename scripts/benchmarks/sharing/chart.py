"""A table of bars as SVG. It has no background, and its colors are legible on light and dark pages."""

from html import escape

LABEL_WIDTH, COLUMN_WIDTH, BAR_WIDTH, ROW_HEIGHT = 300, 172, 100, 26
GRAY, BLUE = "#767d87", "#2b7de0"


def svg(title: str, columns: list[str], rows: dict[str, list[float]]) -> str:
    """Each row has a fraction for each column. The last column is highlighted."""
    width, height = LABEL_WIDTH + COLUMN_WIDTH * len(columns), ROW_HEIGHT * (len(rows) + 1)
    lines = [
        f'<svg xmlns="http://www.w3.org/2000/svg" width="{width}" height="{height}" viewBox="0 0 {width} {height}"',
        f' font-family="Helvetica, Arial, sans-serif" font-size="13" fill="{GRAY}" role="img"><title>{escape(title)}</title>',
        *(f'<text y="{ROW_HEIGHT * row + 16}">{escape(label)}</text>' for row, label in enumerate(rows, 1)),
    ]
    for column, name in enumerate(columns):
        lines.append(f'<g transform="translate({LABEL_WIDTH + COLUMN_WIDTH * column})" fill="{BLUE if name == columns[-1] else GRAY}">')
        lines.append(f'<text y="16" font-weight="bold">{escape(name)}</text>')
        lines += [bar(ROW_HEIGHT * row, fractions[column]) for row, fractions in enumerate(rows.values(), 1)]
        lines.append("</g>")
    return "\n".join([*lines, "</svg>\n"])


def bar(top: int, fraction: float) -> str:
    return (
        f'<rect y="{top + 4}" width="{BAR_WIDTH}" height="14" opacity="0.2"/><rect y="{top + 4}" width="{BAR_WIDTH * fraction:.0f}" height="14"/>'
        f'<text x="{BAR_WIDTH + 6}" y="{top + 16}">{100 * fraction:.0f} %</text>'
    )
