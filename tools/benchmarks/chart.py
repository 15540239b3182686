#!/usr/bin/env python3
"""Draws the chart in docs/performance.md from the output of `just compare deliveries`.

Usage: chart.py < docs/fan-out.txt > docs/fan-out.svg
"""

import re
import sys
from collections.abc import Iterator
from typing import NamedTuple

# The measurement's name in the benchmark's output, the panel's title, and which direction is better.
PANELS = (
    ("delivery throughput", "Deliveries per second", "higher"),
    ("p99 delivery latency", "p99 latency, ms", "lower"),
    ("CPU time per delivery", "CPU time per delivery, µs", "lower"),
)
SERIES = (("Rollcall, each change synced to disk", "#2563eb"), ("Redis, without persistence", "#9ca3af"))
MARGIN, LEFT, TOP, PANEL_WIDTH, ROW_HEIGHT, BAR_WIDTH, BAR_HEIGHT = 16, 140, 112, 250, 76, 125, 30
# A result with its unit, and with its range if there were several rounds.
CELL = r"([\d,.]+) \S+(?: \(([\d,.]+) to ([\d,.]+), n=(\d+)\))?"


class Result(NamedTuple):
    """Numbers as printed. A single run has only the first."""

    median: str
    lowest: str
    highest: str
    rounds: str


def read(output: str, measurement: str) -> dict[str, list[Result]]:
    """The results of Rollcall and Redis at each load."""
    rows = re.findall(rf"\| {measurement}, ([\w/ ]+) \| {CELL} \| Redis: {CELL} \|", output)
    if not rows or "Redis: not measured" in output:
        sys.exit(f"the input lacks results for {measurement}: install redis-server and run `just compare deliveries`")
    return {load: [Result(*values[:4]), Result(*values[4:])] for load, *values in rows}


def number(value: str) -> float:
    return float(value.replace(",", ""))


def text(x: float, y: float, content: str, weight: str = "normal", size: int = 13) -> str:
    return f'<text x="{x:.0f}" y="{y:.0f}" font-weight="{weight}" font-size="{size}">{content}</text>'


def rect(x: float, y: float, width: float, height: float, color: str) -> str:
    return f'<rect x="{x}" y="{y}" width="{width:.1f}" height="{height}" fill="{color}"/>'


def bar(x: int, y: int, result: Result, scale: float, color: str) -> Iterator[str]:
    yield rect(x, y, scale * number(result.median), BAR_HEIGHT - 4, color)
    end = x + scale * number(result.highest or result.median)
    yield text(end + 6, y + (12 if result.rounds else 18), result.median)
    if result.rounds:
        start = x + scale * number(result.lowest)
        yield f'<path d="M{start:.1f} {y + 9}v8m0 -4H{end:.1f}m0 -4v8" stroke="#111827" fill="none"/>'
        yield text(end + 6, y + 24, f"{result.lowest} to {result.highest}", size=10)


def bars(x: int, rows: list[list[Result]]) -> Iterator[str]:
    """The bars of one panel, on a linear scale from zero."""
    largest = max(number(result.highest or result.median) for results in rows for result in results) or 1
    for row, results in enumerate(rows):
        for series, result in enumerate(results):
            y = TOP + row * ROW_HEIGHT + series * BAR_HEIGHT
            yield from bar(x, y, result, BAR_WIDTH / largest, SERIES[series][1])


def chart(output: str) -> Iterator[str]:
    loads = read(output, PANELS[0][0])
    rounds = next(iter(loads.values()))[0].rounds
    method = f"median and range of {rounds} runs" if rounds else "a single run"
    width, height = LEFT + len(PANELS) * PANEL_WIDTH, TOP + len(loads) * ROW_HEIGHT
    size = f'width="{width}" height="{height}" viewBox="0 0 {width} {height}"'
    yield f'<svg xmlns="http://www.w3.org/2000/svg" {size} font-family="sans-serif" fill="#1f2937">'
    # An opaque background keeps the text readable on dark pages.
    yield rect(0, 0, width, height, "white")
    yield text(MARGIN, 24, f"Fan-out on one node: {method}", "bold")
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
