"""Draws a soak's samples as an SVG image, with one panel for each measure."""

import math
from collections.abc import Iterator

from soak_trend import MEASURES, Measure, Sample

COLORS = ("#2563eb", "#d97706", "#059669")
CLUSTER_COLOR = "#374151"
WIDTH, LEFT, PLOT_WIDTH, PLOT_HEIGHT, PANEL_HEIGHT, TOP = 760, 60, 670, 90, 150, 40


def text(x: float, y: float, content: str, attributes: str = "") -> str:
    return f'<text x="{x:.0f}" y="{y:.0f}" {attributes}>{content}</text>'


def axis_maximum(value: float) -> float:
    unit = 10.0 ** math.floor(math.log10(max(value, 1)))
    return next(step * unit for step in (1, 2, 3, 4, 6, 8, 10) if step * unit >= value)


def panel(measure: Measure, samples: list[Sample]) -> Iterator[str]:
    columns, minutes = measure.columns(samples), samples[-1]["minutes"]
    maximum = axis_maximum(max(map(max, columns.values())))
    yield text(0, -14, measure.title, 'font-weight="bold"')
    for share in (0, 0.5, 1):
        y = PLOT_HEIGHT * (1 - share)
        yield f'<path d="M0 {y}h{PLOT_WIDTH}" stroke="#e5e7eb"/>'
        yield text(-8, y + 4, f"{maximum * share:,g}", 'text-anchor="end"')
    for third in range(4):
        label = f"{round(minutes * third / 3, 1):g} min"
        yield text(PLOT_WIDTH * third / 3, PLOT_HEIGHT + 16, label, 'text-anchor="middle"')
    for index, (name, values) in enumerate(columns.items()):
        node = name.partition(" ")[2]
        color = COLORS[index] if node else CLUSTER_COLOR
        points = " ".join(
            f"{PLOT_WIDTH * sample['minutes'] / minutes:.1f},{PLOT_HEIGHT * (1 - value / maximum):.1f}"
            for sample, value in zip(samples, values, strict=True)
        )
        yield f'<polyline points="{points}" fill="none" stroke="{color}" stroke-linejoin="round"/>'
        if node:
            yield text(PLOT_WIDTH - 76 + 30 * index, -14, node, f'fill="{color}"')


def chart(samples: list[Sample]) -> str:
    size = f'width="{WIDTH}" viewBox="0 0 {WIDTH} {PANEL_HEIGHT * len(MEASURES) + 10}"'
    lines = [
        f'<svg xmlns="http://www.w3.org/2000/svg" {size} font-family="sans-serif" font-size="12" role="img">',
        "<title>Resource usage and latency during a soak test</title>",
        '<rect width="100%" height="100%" fill="white"/>',
    ]
    for index, measure in enumerate(MEASURES):
        lines += [f'<g transform="translate({LEFT} {TOP + PANEL_HEIGHT * index})">', *panel(measure, samples), "</g>"]
    return "\n".join([*lines, "</svg>\n"])
