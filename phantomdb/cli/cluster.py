"""The cluster commands. All but `recover` ask a running node, which redirects to the leader if needed."""

from __future__ import annotations

import time
from collections.abc import Callable, Iterable, Sequence
from pathlib import Path
from typing import TYPE_CHECKING, Annotated, Any

import typer

from phantomdb.cli.exit_status import EXIT_FAILED

if TYPE_CHECKING:
    from phantomdb.protocol.cluster_status import (
        ClusterStatus,
        GroupStatus,
        MoveStatus,
        NodeStatus,
        ReplicaStatus,
        ShardingStatus,
        SplitStatus,
    )

PAUSE_S = 0.1
nodes = typer.Typer(
    help="Look at a cluster's nodes, shard tables over them, move their data, take one out.", no_args_is_help=True
)
Url = Annotated[str, typer.Argument(metavar="URL", help="Any node: phantomdb://[KEY@]HOST:PORT, or HOST:PORT.")]
Node = Annotated[int, typer.Argument(metavar="NODE", help="Its number, as status shows it.")]
PROBLEMS = {
    "catching_up": "takes no new commits yet: it is catching up",
    "went_back": "has lost commits, as if its folder was put back from a copy, and gets them again",
    "differs": "has other data than the majority; it serves nobody until it has a copy of theirs",
    "disagrees": "is among nodes whose data differs, and none has a majority: see phantomdb cluster verify",
}
FAULTS = {
    "stopping": "is stopping, and hands over what it leads",
    "disk_full": "has a disk that is full or nearly full, and leaves leading to the others: make room",
    "disk_fails": "has a failing or read-only disk, or damaged files, and leaves leading to the others: see its log",
    "clock": "has a wrong clock; it goes by the cluster's time, and leaves leading to the others: correct the clock",
    "cut_off": "is cut off from the leader, and leaves leading to the others: check the network between the two",
}
REPLICA_MARKS = {"leader": "leads", "follower": "holds", "joining": "joins", "leaving": "leaves"}
REPLICA_PROBLEMS = {"silent": "silent", "catching_up": "catches up", "lost": "lost", "differs": "differs"}
OTHER = "something else"
PATIENCE_S = 60.0  # for a leader, while tables are sharded or move


@nodes.command()
def status(
    url: Url,
    as_json: Annotated[bool, typer.Option("--json", help="For programs: one JSON document.")] = False,
) -> None:
    """Show who leads, how far the others are behind, and how many failures the cluster survives."""
    from phantomdb.cli.output import print_json, print_table

    cluster = _ask(url, "status")
    if as_json:
        print_json(cluster)
        return
    sharding = cluster["spread"]
    has_zones = any(node["zone"] for node in cluster["nodes"])
    print_table(
        "",
        [
            "node",
            "address",
            *["zone"] * has_zones,
            "role",
            "answers",
            "behind",
            *(["shards>", "leads>", "their bytes>", "requests/s>"] if sharding else []),
        ],
        [
            [
                str(node["node"]),
                node["address"] or "?",
                *[node["zone"] or ""] * has_zones,
                node["role"],
                _answers(node),
                _behind(node),
                *(_share(node["node"], sharding) if sharding else []),
            ]
            for node in cluster["nodes"]
        ],
    )
    for node in cluster["nodes"]:
        for problem in filter(None, (FAULTS.get(node["fault"]), PROBLEMS.get(node["problem"]))):
            typer.echo(f"Node {node['node']} {problem}.")
    apps = {node["node"]: app for node in cluster["nodes"] if node["is_alive"] and (app := node["app"]) is not None}
    if len(set(apps.values())) > 1:
        each = ", ".join(f"node {node} {app or 'none'}" for node, app in apps.items())
        typer.echo(f"The nodes run different Apps: {each}. Restart them with the same --app and code.")
    for one, other in cluster["cut_links"]:
        typer.echo(f"The link between nodes {one} and {other} is cut; their messages go by way of others.")
    typer.echo(_verdict(cluster))
    if all((node["format"] or 0) > cluster["format"] for node in cluster["nodes"]):
        typer.echo(f"They use format {cluster['format']}, and all read a newer one: see phantomdb cluster finalize.")
    if sharding:
        _print_groups(sharding, [node["node"] for node in cluster["nodes"]])
    for zone in sorted({node["zone"] for node in cluster["nodes"] if node["zone"]}):
        if stopped := _stopped_without(zone, cluster):
            typer.echo(f"The loss of zone {zone} would stop {stopped}.")


def _held(node: int, sharding: ShardingStatus) -> list[ReplicaStatus]:
    return [replica for group in sharding["groups"] for replica in group["replicas"] if replica["node"] == node]


def _stopped_without(zone: str, cluster: ClusterStatus) -> str:
    def loses_majority(holders: Sequence[NodeStatus | ReplicaStatus], without_vote: str) -> bool:
        voters = {one["node"] for one in holders if one["role"] != without_vote}
        return 2 * len(voters - lost) <= len(voters)

    lost = {node["node"] for node in cluster["nodes"] if node["zone"] == zone}
    if loses_majority(cluster["nodes"], "learner"):
        return "the whole cluster"
    sharding = cluster["spread"]
    groups = [
        str(group["group"])
        for group in (sharding["groups"] if sharding else ())
        if loses_majority(group["replicas"], "joining")
    ]
    return f"shard{'s' if len(groups) > 1 else ''} {', '.join(groups)}" if groups else ""


def _share(node: int, sharding: ShardingStatus) -> list[str]:
    from phantomdb.cli.output import size

    held = _held(node, sharding)
    return [
        str(len(held)),
        str(sum(replica["role"] == "leader" for replica in held)),
        size(sum(replica["bytes"] or 0 for replica in held)),
        f"{sum(replica['requests_per_s'] for replica in held):,.0f}",
    ]


def _print_groups(sharding: ShardingStatus, members: list[int]) -> None:
    from phantomdb.cli.output import print_table, size

    numbers = sorted({*members, *(replica["node"] for group in sharding["groups"] for replica in group["replicas"])})
    rows = []
    for group in sharding["groups"]:
        replicas = group["replicas"]
        marks = {
            replica["node"]: REPLICA_PROBLEMS.get(replica["problem"] or "") or REPLICA_MARKS[replica["role"]]
            for replica in sorted(replicas, key=lambda replica: replica["role"] != "leaving")
        }
        rows.append(
            [
                str(group["group"]),
                size(max(replica["bytes"] or 0 for replica in replicas)),
                f"{sum(replica['requests_per_s'] for replica in replicas):,.0f}",
                *(marks.get(number, "") for number in numbers),
            ]
        )
    typer.echo()
    print_table("", ["shard", "bytes>", "requests/s>", *(f"node {number}" for number in numbers)], rows)
    typer.echo(_sharding_verdict(sharding))
    balance = sharding["balance"]
    for node in balance["draining"]:
        held = len(_held(node, sharding))
        typer.echo(
            f"Node {node} is being drained; shards left: {held}."
            if held
            else f"Node {node} is drained, and can be removed."
        )
    for one in balance["moves"]:
        typer.echo(f"{_upper_first(_move_text(one))}.")
    for split in balance["splits"]:
        typer.echo(f"{_upper_first(_split_text(split))}.")
    for reason in balance["waits"]:
        typer.echo(f"Held up: {reason}.")
    if balance["is_paused"]:
        typer.echo("Balancing is paused: phantomdb cluster balance --resume lets it go on.")


def _upper_first(text: str) -> str:
    return text[:1].upper() + text[1:]


def _move_text(move: MoveStatus) -> str:
    from phantomdb.cli.output import size

    return (
        f"{'moving' if move['target'] else 'removing'} shard {move['group']}"
        + (f" from node {move['source']}" if move["source"] else "")
        + (f" to node {move['target']}, {size(move['copied'])} of {size(move['bytes'])}" if move["target"] else "")
    )


def _split_text(split: SplitStatus) -> str:
    return f"splitting shard {split['group']} into {split['group']} and {split['new_group']}" + (
        ", which elects its leader" if split["step"] == "electing" else ""
    )


def _sharding_verdict(sharding: ShardingStatus) -> str:
    survives = sharding["survives"]
    if sharding["phase"] != "spread":
        return "The tables are being sharded: phantomdb cluster shard shows how far that is."
    if stopped := [str(group["group"]) for group in sharding["groups"] if group["leader"] is None]:
        return (
            f"No leader in shard{'s' if len(stopped) > 1 else ''} {', '.join(stopped)}: the rows there are out of "
            "reach until most of their nodes answer. All other rows go on."
        )
    if survives is None or survives < 0:
        return "Commits to sharded tables wait."
    if survives == 0:
        return "Sharded tables survive no further failure."
    return f"Sharded tables have {sharding['copies']} replicas, and survive the failure of {_nodes(survives)}."


def _nodes(count: int) -> str:
    return f"{count} node{'s' if count > 1 else ''}"


def _answers(node: NodeStatus) -> str:
    if node["is_alive"]:
        return "yes"
    return "no" if node["silent_s"] is None else f"not for {node['silent_s']:g} s"


def _behind(node: NodeStatus) -> str:
    return "?" if node["lag_s"] is None else f"{node['lag_s']:g} s"


def _verdict(cluster: ClusterStatus) -> str:
    """What the table means."""
    survives, voters = cluster["survives"], sum(node["role"] != "learner" for node in cluster["nodes"])
    if survives is None:
        return "No leader: the nodes that reach each other are not a majority, or are just electing one."
    if survives > 0:
        return f"Survives the failure of {_nodes(survives)}."
    if survives < 0:
        return "Commits wait: too few voters take them."
    if voters < 3:
        return "Survives no failure yet: that takes three nodes."
    if any(node["fault"] in ("disk_full", "disk_fails") for node in cluster["nodes"]):
        return "Survives no further failure until all disks can take more."
    if all(node["is_alive"] for node in cluster["nodes"]):
        return "Survives no further failure until all have the data."
    return "Survives no further failure: start the nodes that do not answer, or replace them."


@nodes.command()
def shard(
    url: Url,
    replicas: Annotated[
        int | None,
        typer.Option(
            metavar="3|5",
            help="Copies of each row: 3 survive the failure of one node, 5 of two.  [default: 3]",
            show_default=False,
        ),
    ] = None,
) -> None:
    """Once: divide the tables that have PARTITION BY HASH among the nodes, now and in future.

    The cluster finishes by itself, also if this command is interrupted; run it again to see how far it is."""
    from phantomdb.cli.output import step_progress
    from phantomdb.client.cluster import ask, nodes_at

    problem = ""
    with step_progress() as report:
        while (progress := ask(nodes_at(url), "spread", replicas, timeout_s=PATIENCE_S))["phase"] != "spread":
            report(
                "making shards" if progress["phase"] == "founding" else f"moving {progress['table']}",
                progress["done"],
                progress["total"],
            )
            if progress["problem"] not in ("", problem):
                problem = progress["problem"]
                typer.echo(f"It waits, and tries again: {problem}", err=True)
            time.sleep(PAUSE_S)
    typer.echo(
        f"tables with PARTITION BY HASH are split into {progress['groups']} shards of {progress['copies']} replicas"
    )


@nodes.command()
def drain(
    url: Url,
    node: Node,
    cancel: Annotated[bool, typer.Option("--cancel", help="Let the node take its share again.")] = False,
) -> None:
    """Move a node's shards to the other nodes, so that the node can be removed.

    The cluster finishes by itself, also if this command is interrupted; run it again to see how far it is."""

    def left(sharding: ShardingStatus) -> int:
        held = len(_held(node, sharding))
        if held and node not in sharding["balance"]["draining"]:
            _fail(f"The drain of node {node} was cancelled.")
        return held

    _ask(url, "cancel_drain" if cancel else "drain", node)
    if cancel:
        typer.echo(f"node {node} takes its share again")
    else:
        _follow(url, left)
        typer.echo(f"node {node} holds no shards; phantomdb cluster remove takes it out")


@nodes.command()
def move(
    url: Url,
    group: Annotated[int, typer.Argument(metavar="SHARD", help="Its number, as status shows it.")],
    source: Annotated[int, typer.Argument(metavar="FROM", help="The node that gives its replica up.")],
    target: Annotated[int, typer.Argument(metavar="TO", help="The node that gets one.")],
) -> None:
    """Move one replica of a shard. Unless balancing is paused, the cluster may move it back."""

    def left(sharding: ShardingStatus) -> int:
        roles = {replica["node"]: replica["role"] for replica in _group(group, sharding)["replicas"]}
        if target not in roles:
            _fail(f"The move was given up, since node {target} went silent or is being drained.")
        return roles[target] == "joining" or roles.get(source) == "leaving"

    _ask(url, "move", group, source, target)
    _say_placed(f"shard {group} is on node {target}, and not on node {source}", _follow(url, left))


@nodes.command()
def balance(
    url: Url,
    pause: Annotated[
        bool | None,
        typer.Option(
            "--pause/--resume",
            help="Stop splitting and evening out, or go on. Drains and repairs never pause.",
            show_default=False,
        ),
    ] = None,
    replace_after_s: Annotated[
        float | None,
        typer.Option(
            metavar="SECONDS",
            help="How long a node may be silent before its replicas are made anew on others.  [at first: 300]",
            show_default=False,
        ),
    ] = None,
) -> None:
    """Wait until shards have split and their bytes and leaders have evened out by themselves; or change that."""
    _ask(url, "balance", pause, replace_after_s)
    if pause is None and replace_after_s is None:
        found = _follow(url, lambda sharding: sharding["balance"]["steps"] or not sharding["balance"]["is_at_rest"])
        assert found is not None  # the server has refused the question above unless tables are sharded
        if any(len(group["replicas"]) < found["copies"] for group in found["groups"]):
            _fail(f"Some shards have fewer than {found['copies']} replicas, and no node is free to take one.")
        typer.echo(
            "nothing moves, and balancing is paused"
            if found["balance"]["is_paused"]
            else "the shards are as even as they can be"
        )
    else:
        found = _ask(url, "status")["spread"]["balance"]
        typer.echo(
            f"balancing is {'paused' if found['is_paused'] else 'on'}; a silent node is replaced after "
            f"{found['replace_after_s']:g} s"
        )


def _group(number: int, sharding: ShardingStatus) -> GroupStatus:
    return next(group for group in sharding["groups"] if group["group"] == number)


def _say_placed(text: str, sharding: ShardingStatus | None) -> None:
    typer.echo(text)
    if sharding and not sharding["balance"]["is_paused"]:
        typer.echo("The cluster may change that to even out, unless you run phantomdb cluster balance --pause.")


def _fail(text: str) -> None:
    typer.echo(text, err=True)
    raise typer.Exit(EXIT_FAILED)


def _follow(url: str, left: Callable[[ShardingStatus], int]) -> ShardingStatus | None:
    """Show what moves until no steps are `left`, and return the last status of the groups. Any node may die."""
    from phantomdb.cli.output import step_progress
    from phantomdb.client.cluster import statuses

    most, told = 0, set[str]()
    with step_progress() as report:
        for cluster in statuses(url, PATIENCE_S):
            sharding = cluster["spread"]
            if not sharding or not (steps := left(sharding)):
                break
            most = max(most, steps)
            texts = [*map(_move_text, sharding["balance"]["moves"]), *map(_split_text, sharding["balance"]["splits"])]
            report("; ".join(texts[:2]) or "waiting", most - steps, most)
            for reason in sharding["balance"]["waits"]:
                if reason not in told:
                    told.add(reason)
                    typer.echo(f"It waits: {reason}.", err=True)
            time.sleep(2 * PAUSE_S)
    return sharding


@nodes.command()
def remove(url: Url, node: Node) -> None:
    """Remove a node for good; drain it first if it holds shards. Its folder cannot rejoin; a new one can."""
    from phantomdb.client.cluster import ask, nodes_at
    from phantomdb.core.errors import InvalidArgument

    def has_node(status: ClusterStatus) -> bool:
        return any(one["node"] == node for one in status["nodes"])

    # A leader that removes itself may end before it has answered, and the URL may name only that node.
    target = nodes_at(url)
    before = ask(target, "status")
    target.servers.learn((one["address"], None) for one in before["nodes"] if one["address"])
    try:
        ask(target, "remove", node)
    except InvalidArgument:  # for a second attempt there is no such node
        if not has_node(before) or has_node(ask(target, "status")):
            raise
    typer.echo(f"node {node} does not belong to the cluster any more")
    if sharding := before["spread"]:
        _warn_after_removal(node, len(before["nodes"]) - 1, sharding)


def _warn_after_removal(node: int, left: int, sharding: ShardingStatus) -> None:
    if left < sharding["copies"]:
        typer.echo(
            f"Each shard should have {sharding['copies']} replicas, and the cluster is down to {_nodes(left)}: "
            "let another join.",
            err=True,
        )
    elif _held(node, sharding) or sharding["balance"]["moves"]:
        typer.echo(
            "Some shards lack a replica until it is copied: let phantomdb cluster balance return before you "
            "stop or remove another node.",
            err=True,
        )


@nodes.command()
def transfer(
    url: Url,
    node: Annotated[
        int | None,
        typer.Argument(
            metavar="[NODE]", help="Its number; without one, the node that is least behind.", show_default=False
        ),
    ] = None,
    group: Annotated[
        int | None,
        typer.Option("--group", metavar="SHARD", help="Lead this shard, not the root.", show_default=False),
    ] = None,
) -> None:
    """Let another node lead, before this one is stopped."""
    if group is None:
        typer.echo(f"node {_ask(url, 'transfer', node)} leads")
        return
    if node is None:
        raise typer.BadParameter("name the node that should lead the shard", param_hint="NODE")

    def left(sharding: ShardingStatus) -> int:
        found = _group(group, sharding)
        if node not in (found["leader"], found["planned_leader"]):
            _fail(
                f"The cluster gives the shard to node {found['planned_leader']} to even out: run phantomdb cluster "
                "balance --pause first."
            )
        return int(found["leader"] != node)

    _ask(url, "lead", group, node)
    _say_placed(f"node {node} leads shard {group}", _follow(url, left))


@nodes.command()
def verify(url: Url) -> None:
    """Read all data of every node, as of one timestamp, and report whether they agree."""
    from phantomdb.cli.output import print_table
    from phantomdb.client.cluster import compared, compared_groups

    root = _verdicts(compared(url))
    groups = {group: _verdicts(digests) for group, digests in compared_groups(url).items()}
    print_table("", ["node", "has"], [[str(node), verdict] for node, verdict in root.items()])
    if groups:
        typer.echo()
        print_table(
            "",
            ["shard", *(f"node {node}" for node in root)],
            [[str(group), *(verdicts.get(node, "") for node in root)] for group, verdicts in groups.items()],
        )
    if any(OTHER in verdicts.values() for verdicts in (root, *groups.values())):
        typer.echo(
            "They differ. A node that is outvoted gets rebuilt by itself; to replace one now, start a new node "
            "with --join, then remove the old one."
        )
        raise typer.Exit(EXIT_FAILED)


def _verdicts(digests: dict[int, str | None]) -> dict[int, str]:
    answers = [digest for digest in digests.values() if digest]
    usual = max(answers, key=answers.count, default=None)
    return {
        node: "?" if digest is None else "the same" if digest == usual else OTHER for node, digest in digests.items()
    }


@nodes.command()
def finalize(url: Url) -> None:
    """After an upgrade of all nodes: use what only the new version can read. There is no way back then."""
    typer.echo(
        f"the cluster uses format {_ask(url, 'finalize')} between its nodes, and all that this version can store"
    )


@nodes.command("renew-keys")
def renew_keys(
    url: Url,
    timeout_s: Annotated[
        float,
        typer.Option(metavar="SECONDS", help="How long to wait for all nodes; the renewal goes on after that.", min=0),
    ] = 15,
) -> None:
    """Replace the keys that encrypt the traffic between nodes, while the cluster runs."""
    deadline = time.monotonic() + timeout_s
    generation, is_done, waiting_for = _ask(url, "renew", 0)
    while not is_done and time.monotonic() < deadline:
        time.sleep(PAUSE_S)
        generation, is_done, waiting_for = _ask(url, "renew", generation)
    if not is_done:
        whom = f"node {', '.join(map(str, waiting_for))}" if waiting_for else "the leader"
        typer.echo(
            f"The renewal waits for {whom}, and the old keys may still be accepted. It finishes by itself once "
            "each node runs this version, or is removed.",
            err=True,
        )
        raise typer.Exit(EXIT_FAILED)
    typer.echo("all nodes use new keys, and accept the old ones no more")


@nodes.command()
def recover(
    directory: Annotated[
        Path,
        typer.Argument(
            metavar="DIR", help="The folder of a surviving node, whose server is stopped.", exists=True, file_okay=False
        ),
    ],
    without: Annotated[
        str | None,
        typer.Option(
            metavar="N,N",
            help="The nodes that are lost for good. Unless a majority is left, all others.",
            show_default=False,
        ),
    ] = None,
    others: Annotated[
        list[Path] | None,
        typer.Option(
            "--with",
            metavar="DIR",
            help="The folder of another survivor, or a copy of it, for its shards. May be repeated.",
            exists=True,
            file_okay=False,
            show_default=False,
        ),
    ] = None,
    empty: Annotated[
        str,
        typer.Option(
            metavar="N,N", help="Shards of which nothing is left: they go on without any rows.", show_default=False
        ),
    ] = "",
) -> None:
    """When more than half of the voters, or of a shard's nodes, are lost for good: continue with a surviving node.

    Without --without it changes nothing, and shows the node's state."""
    from phantomdb.cli.output import print_facts, time_of
    from phantomdb.cluster import recovery

    if without is None:
        survivor = recovery.look(str(directory))
        lost = _listed(survivor.others)
        print_facts(
            {
                "node": survivor.node,
                "other nodes": lost or "none",
                "term": survivor.term,
                "newest commit": time_of(survivor.entry),
            }
            | {
                f"shard {group}": f"term {found.term}, {time_of(found.entry)}"
                for group, found in sorted(survivor.groups.items())
            }
        )
        typer.echo(
            "\nWhat the others have committed after that would be lost. If several nodes are left, continue "
            "with the one that has the highest term, then the newest commit; the rest join with new folders."
            f"\nOnly if the others never come back: phantomdb cluster recover {directory} --without {lost}"
        )
        raise typer.Exit(EXIT_FAILED)
    survivor = recovery.recover(
        str(directory),
        _numbers(without, "--without takes numbers of nodes"),
        [str(other) for other in others or ()],
        _numbers(empty, "--empty takes numbers of shards"),
    )
    if survivor.is_alone:
        typer.echo(
            f"{directory} is a cluster of its own, with all commits up to {time_of(survivor.entry)}. Start it; "
            "others join with new folders. Never start the lost nodes again."
        )
    else:
        typer.echo(
            f"{directory} now has the only replica of the shards {_listed(survivor.groups)}. Start it, and take "
            "the lost nodes out with phantomdb cluster remove. Never start them again."
        )
    if survivor.groups:
        typer.echo("The last transactions over several shards may be there in part: check the data.")


def _listed(numbers: Iterable[int]) -> str:
    return ",".join(map(str, sorted(numbers)))


def _numbers(text: str, rule: str) -> set[int]:
    from phantomdb.core.errors import InvalidArgument

    try:
        return {int(number) for number in text.split(",") if number}
    except ValueError:
        raise InvalidArgument(f"{rule}, with commas between them") from None


def _ask(url: str, what: str, *arguments: object) -> Any:
    from phantomdb.client.cluster import ask, nodes_at

    return ask(nodes_at(url), what, *arguments)
