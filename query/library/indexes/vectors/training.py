"""Makes a set of centres from a sample of the rows.

A small table has one centre, the mean, and a search scans all its codes. From MANY_ROWS on, k-means finds half as many
centres as the square root of the rows, and some points of the sample serve as queries. They tell how wide a margin a
search needs, and what it would then cost. If the rows form no clusters it would save little, and lose some neighbours,
so the set has one centre after all.
"""

from __future__ import annotations

import math
import statistics
from collections.abc import Sequence
from functools import partial
from typing import TYPE_CHECKING

from phantomdb.core.support.stopping import check
from phantomdb.query.library._ext.search import Centres, Mean
from phantomdb.query.library.indexes.vectors.centres import CentreSet, Clusters, codec_for
from phantomdb.query.library.types.vectors.data_types import Vector

if TYPE_CHECKING:
    import numpy as np
    from numpy.typing import NDArray

    from phantomdb.query.library.indexes.vectors.classes import VectorClass

    Floats = NDArray[np.float32]

MANY_ROWS = 30_000
SMALL_GROWTH, LARGE_GROWTH = 8, 2  # of the table until the next set is due, with one centre and with many
MEAN_POINTS = 1024
CENTRE_POINTS = 80  # in the sample, for each of many centres
SAMPLE_BYTES = 128 << 20
ROUNDS = 5
TRIALS = 500  # points of the sample that serve as queries
NEIGHBOURS = 2  # of a trial in the sample. In a table of a million they are about as far as its nearest fifty.
FOUND_SHARE = 0.99  # of these neighbours, by the lists that a search begins with
LEAST_MARGIN = 0.35  # Clusters that lie far apart would do with none, but only for queries that are like the sample.
REACHED_SHARE = 0.99  # of the sample, which is near enough to a centre to lie under it
LIST_CODES = 300  # could be scanned in the time that it takes to begin a list
MOST_COST = 0.7  # of a search among many centres, where a scan of all codes costs 1
STRETCH_TRIALS = 32
LARGEST = 1e15  # of an element that counts in training, so that sums of squares stay finite


def sample_size(row_count: int, dimensions: int) -> int:
    wanted = MEAN_POINTS if row_count < MANY_ROWS else CENTRE_POINTS * math.isqrt(row_count) // 2
    return min(wanted, SAMPLE_BYTES // (4 * dimensions))


def trained(sample: Sequence[bytes], row_count: int, operator_class: VectorClass, after: int = 0) -> CentreSet:
    """The set for an index of so many rows, of which `sample` has some points. `after`: when its predecessor is due."""
    values = Vector.values
    sample = [point for point in sample if values.inner_product(point, point) < LARGEST**2] or [bytes(len(sample[0]))]
    if row_count < MANY_ROWS:
        due, clusters = min(SMALL_GROWTH * row_count, MANY_ROWS), None
    else:
        due, clusters = LARGE_GROWTH * row_count, _many_centres(sample, row_count, operator_class.is_product)
    stretch = _stretch(sample[:MEAN_POINTS]) if operator_class.is_taxicab else 1.0
    return CentreSet.made(max(due, after + 1), clusters or _one_centre(sample), stretch)


def _one_centre(sample: Sequence[bytes]) -> Clusters:
    mean = Mean(Vector.values)
    for point in sample:
        mean.add(point)
    centre = mean.result() or b""
    return Clusters(centre, 1, sum(map(partial(Vector.values.squared_distance, centre), sample)) / len(sample))


def _stretch(sample: Sequence[bytes]) -> float:
    """The square of a lower bound for the ratio of the two distances between neighbours. Other points may have lower
    ratios than these few, so the bound is as far below their least as their median is above it."""
    values, ratios = Vector.values, []
    for point in sample[:STRETCH_TRIALS] if len(sample) >= STRETCH_TRIALS else ():
        distances = [(distance, other) for other in sample if (distance := values.l2_distance(point, other))]
        if distances:
            distance, nearest = min(distances)
            ratios.append(values.l1_distance(point, nearest) / distance)
    return max(2 * min(ratios) - statistics.median(ratios), 1.0) ** 2 if ratios else 1.0


def _many_centres(sample: Sequence[bytes], row_count: int, is_product: bool) -> Clusters | None:
    """Clusters a sample around many centres, or returns None if they are not worth it. The sample is in random order,
    and the trials at its start move no centre."""
    import numpy as np

    count, trials = len(sample) // CENTRE_POINTS, min(TRIALS, len(sample) // 8)
    if count < 2:
        return None
    given = np.frombuffer(b"".join(sample), np.float32).reshape(len(sample), -1)
    mean = given.mean(axis=0, dtype=np.float64).astype(np.float32)
    points = given - mean  # in a narrow cone the products would drown the differences
    found = _k_means(points[trials:], count)
    lists = _nearest(points, found)
    squares = np.square(points - found[lists]).sum(axis=1, dtype=np.float64)
    spread, reach = float(squares[:trials].mean()), float(np.quantile(squares[:trials], REACHED_SHARE))
    lists[squares > reach] = 0

    stored = (found + mean).tobytes()
    centres = Centres(codec_for(len(mean)), stored, spread)
    gaps = np.stack([np.frombuffer(centres.gaps(query, is_product), np.float32) for query in sample[:trials]])
    distances = -given[:trials] @ points.T if is_product else _distances(points[:trials], points)
    np.fill_diagonal(distances, np.inf)
    neighbours = np.argpartition(distances, NEIGHBOURS, axis=1)[:, :NEIGHBOURS]
    needed = np.take_along_axis(gaps, lists[neighbours], axis=1)
    margin = max(float(np.quantile(needed, FOUND_SHARE)), LEAST_MARGIN)

    list_costs = np.bincount(lists, minlength=count) / len(sample) + LIST_CODES / row_count
    cost = ((gaps <= margin) @ list_costs).mean()
    return Clusters(stored, count, spread, reach, margin) if cost < MOST_COST else None


def _k_means(points: Floats, count: int) -> Floats:
    """Lloyd's algorithm, beginning with the first points as centres."""
    import numpy as np

    centres = points[:count].copy()
    for _ in range(ROUNDS):
        check()
        lists = _nearest(points, centres)
        sizes = np.bincount(lists, minlength=count)
        used = sizes > 0
        sums = np.add.reduceat(points[np.argsort(lists, kind="stable")], (np.cumsum(sizes) - sizes)[used])
        centres[used] = sums / sizes[used, None]
    return centres


def _distances(points: Floats, others: Floats) -> Floats:
    """Returns for each point numbers that are in the order of its distances from the others."""
    products = points @ others.T
    products -= (others * others).sum(axis=1) / 2
    products *= -1
    return products


def _nearest(points: Floats, centres: Floats) -> NDArray[np.intp]:
    import numpy as np

    parts = np.array_split(points, len(points) // 2048 + 1)
    return np.concatenate([_distances(part, centres).argmin(axis=1) for part in parts])
