"""Decides whether a soak's measurements level off: the last third of the run must not exceed the middle third."""

from dataclasses import dataclass

# One row of samples.csv: "minutes", and a column for each measure, or "MEASURE NODE" for each node.
Sample = dict[str, float]


def quantile(values: list[float], share: float) -> float:
    return sorted(values)[int(share * len(values))]


@dataclass(frozen=True)
class Measure:
    key: str
    title: str
    # The quantile that stands for a third. A high one compares the peaks of a sawtooth.
    share: float
    growth_max: float

    def columns(self, samples: list[Sample]) -> dict[str, list[float]]:
        return {name: [sample[name] for sample in samples] for name in samples[0] if name.split()[0] == self.key}

    def levels(self, values: list[float]) -> tuple[float, float]:
        third = len(values) // 3
        return quantile(values[-2 * third : -third], self.share), quantile(values[-third:], self.share)

    def levels_off(self, values: list[float]) -> bool:
        """A warm-up and a sawtooth do, but a leak beneath a sawtooth does not.

        >>> MEMORY.levels_off([min(n, 30) + n % 20 for n in range(90)])
        True
        >>> MEMORY.levels_off([100 + n / 2 + n % 20 for n in range(90)])
        False
        """
        middle, last = self.levels(values)
        return last <= middle * (1 + self.growth_max)


MEMORY = Measure("memory_mib", "Resident memory, MiB", 0.95, 0.05)
DISK = Measure("disk_mib", "Data directory, MiB", 0.95, 0.1)
DESCRIPTORS = Measure("descriptors", "File descriptors", 0.5, 0.05)
LATENCY = Measure("p99_ms", "p99 latency from a write to its watchers, ms", 0.5, 0.25)
USERS = Measure("users", "Stored users", 0.95, 0.1)
MEASURES = (MEMORY, DISK, DESCRIPTORS, LATENCY, USERS)
