#!/usr/bin/env python3
"""Draws the chart in docs/performance.md from the output of `just compare deliveries`.

Usage: chart.py < docs/fan-out.txt > docs/fan-out.svg
"""

import re
import sys
from collections.abc import Iterator

# The measurement's name in the benchmark's output, the panel's title, and which direction is better.
PANELS = (
    ("delivery throughput", "Deliveries per second", "higher"),
    ("p99 delivery latency", "p99 latency, ms", "lower"),
    ("CPU time per delivery", "CPU time per delivery, µs", "lower"),
)
SERIES = (("Rollcall, each change synced to disk", "#2563eb"), ("Redis, without persistence", "#9ca3af"))
MARGIN, LEFT, TOP, PANEL_WIDTH, ROW_HEIGHT, BAR_WIDTH, BAR_HEIGHT = 16, 140, 112, 230, 52, 150, 18


def read(output: str, measurement: str) -> dict[str, list[str]]:
    """The values of Rollcall and Redis at each load, as printed."""
    rows = re.findall(rf"\| {measurement}, ([\w/ ]+) \| ([\d,.]+) \S+ \| Redis: ([\d,.]+) ", output)
    if not rows or "Redis: not measured" in output:
        sys.exit(f"the input lacks results for {measurement}: install redis-server and run `just compare deliveries`")
    return {load: values for load, *values in rows}


def number(value: str) -> float:
    return float(value.replace(",", ""))


def text(x: float, y: float, content: str, weight: str = "normal") -> str:
    return f'<text x="{x:.0f}" y="{y:.0f}" font-weight="{weight}">{content}</text>'


def rect(x: float, y: float, width: float, height: float, color: str) -> str:
    return f'<rect x="{x}" y="{y}" width="{width:.1f}" height="{height}" fill="{color}"/>'


def bars(x: int, rows: list[list[str]]) -> Iterator[str]:
    """The bars of one panel, on a linear scale from zero."""
    largest = max(number(value) for values in rows for value in values) or 1
    for row, values in enumerate(rows):
        for series, value in enumerate(values):
            y, width = TOP + row * ROW_HEIGHT + series * BAR_HEIGHT, BAR_WIDTH * number(value) / largest
            yield rect(x, y, width, BAR_HEIGHT - 2, SERIES[series][1])
            yield text(x + width + 6, y + 13, value)


def chart(output: str) -> Iterator[str]:
    loads = list(read(output, PANELS[0][0]))
    width, height = LEFT + len(PANELS) * PANEL_WIDTH, TOP + len(loads) * ROW_HEIGHT
    size = f'width="{width}" height="{height}" viewBox="0 0 {width} {height}"'
    yield f'<svg xmlns="http://www.w3.org/2000/svg" {size} font-family="sans-serif" font-size="13" fill="#1f2937">'
    # An opaque background keeps the text readable on dark pages.
    yield rect(0, 0, width, height, "white")
    yield text(MARGIN, 24, "Fan-out on one node", "bold")
    for series, (name, color) in enumerate(SERIES):
        x = MARGIN + series * 300
        yield rect(x, 37, 12, 12, color)
        yield text(x + 18, 48, name)
    for row, load in enumerate(loads):
        yield text(MARGIN, TOP + row * ROW_HEIGHT + BAR_HEIGHT + 4, load)
    for panel, (measurement, title, better) in enumerate(PANELS):
        x, results = LEFT + panel * PANEL_WIDTH, read(output, measurement)
        yield text(x, TOP - 28, title, "bold")
        yield text(x, TOP - 11, f"{better} is better")
        yield from bars(x, [results[load] for load in loads])
    yield "</svg>"


if __name__ == "__main__":
    if len(sys.argv) > 1 or sys.stdin.isatty():
        sys.exit(__doc__)
    print("\n".join(chart(sys.stdin.read())))
