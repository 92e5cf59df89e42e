"""Two days of sensor readings, hourly averages kept by a compaction rule, and a plot in the terminal.

python examples/sensor_readings.py            # on an engine in this process
python examples/sensor_readings.py 6379       # on the node at that port; replaces its keys example:temperature:*
"""

import math
import sys
import time
from random import Random

import redis

import shardkv

MINUTE = 60_000
HOUR = 60 * MINUTE
DAY = 24 * HOUR
#: The mean temperature of each place, and how far it swings in a day.
PLACES = {"garden": (14.0, 7.0), "kitchen": (21.0, 2.5), "cellar": (11.0, 0.5)}
BARS = "▁▂▃▄▅▆▇█"


def create(client: redis.Redis, place: str) -> str:
    """Readings are kept for a day, their hourly averages for a year. Returns the key for the readings."""
    raw = f"example:temperature:{{{place}}}"  # the hash tag keeps both ends of the rule in one slot of a cluster
    hourly = f"{raw}:hourly"
    client.delete(raw, hourly)
    client.ts().create(raw, retention_msecs=DAY, labels={"place": place, "example": "raw"})
    client.ts().create(hourly, retention_msecs=365 * DAY, labels={"place": place, "example": "hourly"})
    client.ts().createrule(raw, hourly, "avg", HOUR)
    return raw


def read_sensor(place: str, at: int, random: Random) -> float:
    """Stands in for a thermometer."""
    mean, swing = PLACES[place]
    return round(mean - swing * math.cos(2 * math.pi * (at - 3 * HOUR) / DAY) + random.gauss(0, 0.3), 1)


def plot(curves: dict[str, list[float]]) -> None:
    """Prints a line of bars for each curve, all on the same scale."""
    low, high = min(map(min, curves.values())), max(map(max, curves.values()))
    for name, values in curves.items():
        bars = "".join(BARS[round((value - low) / (high - low) * (len(BARS) - 1))] for value in values)
        print(f"{name:8} {bars}  {min(values):4.1f} to {max(values):4.1f} °C, {len(values)} hourly averages")


def main(client: redis.Redis) -> None:
    """Adds a reading per minute and place, then queries the averages by label."""
    now, random = int(time.time() * 1000) // HOUR * HOUR, Random(1)
    for place in PLACES:
        key = create(client, place)
        for hour in range(now - 2 * DAY, now, HOUR):
            client.ts().madd([(key, at, read_sensor(place, at, random)) for at in range(hour, hour + HOUR, MINUTE)])

    # LATEST includes the hour that the rule has not closed yet.
    found = client.ts().mrange("-", "+", filters=["example=hourly"], with_labels=True, latest=True)
    plot({labels["place"]: [value for _, value in samples] for labels, _, samples in found.values()})


if __name__ == "__main__":
    if len(sys.argv) > 1:
        main(redis.Redis(port=int(sys.argv[1]), protocol=3, decode_responses=True))
    else:
        main(shardkv.client(protocol=3, decode_responses=True))
