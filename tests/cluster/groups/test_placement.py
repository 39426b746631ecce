"""Where the replicas and leaders of groups go."""

from __future__ import annotations

from collections import Counter

import msgspec
import pytest

from phantomdb.cluster.groups import map as maps
from phantomdb.cluster.groups.map import GroupMap
from phantomdb.cluster.groups.placement import LEADING_COST, even_followers, first_map, repaired
from phantomdb.cluster.members import SERIAL_STEP, Members, node_of
from phantomdb.core.errors import CorruptionError


def members_of(group_map: GroupMap) -> dict[int, Members]:
    return {group.number: Members(group.replicas, newest_id=max(group.replicas)) for group in group_map.groups}


@pytest.mark.slow
@pytest.mark.parametrize("copies", [3, 5])
def test_replicas_and_leaders_are_even(copies: int) -> None:
    for count in range(copies, 41):
        nodes = [3 * number + 1 for number in range(count)]
        group_map = first_map(nodes, copies)
        assert len(group_map.groups) == min(32, next(power for power in (4, 8, 16, 32, 64) if power >= count))
        assert len(group_map.owners) == 32 and all(
            group_map.owners[group.number] == group.number for group in group_map.groups
        )
        assert all(len(group.nodes) == copies and group.leader in group.nodes for group in group_map.groups)
        for chosen in (
            [node for group in group_map.groups for node in group.nodes],
            [group.leader for group in group_map.groups],
        ):
            counts = [chosen.count(node) for node in nodes]
            assert max(counts) - min(counts) <= 1 and counts[-1] == min(counts), (count, counts)


@pytest.mark.parametrize("copies", [3, 5])
def test_preferred_followers_make_a_majority_and_even_out_the_work(copies: int) -> None:
    for count in range(copies, 33):
        groups = first_map(range(1, count + 1), copies).groups
        chosen, work = even_followers(groups, root_leader=0), Counter[int]()
        for group in groups:
            assert len(chosen[group.number]) == copies // 2 and chosen[group.number] <= {*group.nodes} - {group.leader}
            work.update([*chosen[group.number], *LEADING_COST * [group.leader]])
        most_led = -(-len(groups) // count)
        assert max(work.values()) <= most_led * (LEADING_COST + copies // 2) + 1, count
        if (count, copies) == (5, 3):
            assert max(work.values()) == 2 * LEADING_COST + 1


@pytest.mark.parametrize(("count", "root_leader", "followed"), [(9, 0, 4), (9, 1, 2), (17, 1, 0)])
def test_a_node_follows_fewer_groups_while_it_gives_out_the_grants(count: int, root_leader: int, followed: int) -> None:
    chosen = even_followers(first_map([*range(2, count + 1), 1], 3).groups, root_leader)
    assert sum(1 in nodes for nodes in chosen.values()) == followed


def test_the_fullest_of_five_nodes_has_five_eighths_of_the_hash_slots() -> None:
    hash_slot_count: Counter[int] = Counter()
    for group in first_map([1, 2, 3, 4, 5], 3).groups:
        hash_slot_count.update(dict.fromkeys(group.nodes, group.hash_slot_count))
    assert max(hash_slot_count.values()) == 20


def test_replicas_of_a_lost_node_are_placed_on_other_nodes() -> None:
    before = first_map([1, 2, 3, 4, 5], 3)
    assert repaired(before, members_of(before), lambda *_: False, [1, 2, 3, 4, 5, 6], {}) == before
    after = repaired(before, members_of(before), lambda _, replica: node_of(replica) == 2, [1, 3, 4, 5, 6], {})
    for old, new in zip(before.groups, after.groups, strict=True):
        if 2 in old.nodes:
            assert new.leaving == (SERIAL_STEP + 2,) and new.leader != 2
            assert len({*map(node_of, new.replicas)} - {2}) == 3 and max(new.replicas) > max(old.replicas)
        else:
            assert new == old
    assert sum(6 in group.nodes for group in after.groups) >= 4
    assert repaired(after, members_of(before), lambda *_: False, [1, 3, 4, 5, 6], {}) == after, "not removed yet"
    assert not any(group.leaving for group in repaired(after, members_of(after), lambda *_: False, [], {}).groups)


def test_a_group_without_a_leader_stays_as_it_is() -> None:
    before = first_map([1, 2, 3], 3)
    assert repaired(before, {}, lambda _, replica: node_of(replica) == 2, [1, 3, 4], {}) == before


def test_a_group_that_found_no_place_gets_its_copy_later() -> None:
    before = first_map([1, 2, 3], 3)
    fewer = repaired(before, members_of(before), lambda _, replica: node_of(replica) == 3, [1, 2], {})
    assert all(len(group.replicas) == 2 for group in fewer.groups)
    whole = repaired(fewer, members_of(fewer), lambda *_: False, [1, 2, 4], {})
    assert all(group.nodes == (1, 2, 4) for group in whole.groups)


def test_a_move_that_is_given_up_after_its_end_costs_no_copy() -> None:
    before = first_map([1, 2, 3], 3)
    group = before.groups[0]
    moved = group.without(SERIAL_STEP + 1).with_replica_on(4)
    given_up = before.with_group(msgspec.structs.replace(group, leaving=moved.replicas[-1:], serial=moved.serial))
    after = repaired(given_up, members_of(before.with_group(moved)), lambda *_: False, [2, 3, 4], {})
    assert after.groups[0].replicas == moved.replicas


def test_a_map_with_a_gap_or_cut_short_is_corruption() -> None:
    group_map = first_map([1, 2, 3], 3)
    data = msgspec.json.encode(group_map)
    assert maps.decode(data) == group_map
    for wrong in (data.replace(b'"trees":8', b'"trees":7', 1), data[:-3]):
        with pytest.raises(CorruptionError):
            maps.decode(wrong)
