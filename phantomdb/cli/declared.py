"""Options of a command, made from the dataclasses that declare them (core/support/declarations.py).

    @with_options(limits=ServerOptions)              phantomdb serve DIR --threads 32 --body-timeout-s 5
    def serve(..., limits: ServerOptions)            limits == ServerOptions(threads=32, body_timeout_s=5.0)

There are many, so `--help` names only a few of them, on one screen, and `--help-all` all.
"""

from __future__ import annotations

import dataclasses
import functools
import inspect
from collections.abc import Callable, Collection
from typing import TYPE_CHECKING, Annotated, Any

import typer
from typer.core import TyperCommand

if TYPE_CHECKING:
    from phantomdb.core.support.declarations import Declared

Command = Callable[..., None]


class BriefCommand(TyperCommand):
    """A command whose --help is short: a line for each option, without those that are hidden."""

    def format_help(self, ctx: Any, formatter: Any) -> None:
        self.rich_markup_mode = None
        super().format_help(ctx, formatter)


def _show_all(ctx: typer.Context, is_wanted: bool) -> None:
    if is_wanted:
        for option in ctx.command.params:
            option.hidden = False  # type: ignore[attr-defined]
        typer.echo(ctx.get_help())
        raise typer.Exit


AllHelp = Annotated[bool, typer.Option("--help-all", is_eager=True, callback=_show_all, help="All options.")]


def with_options(brief: Collection[str] = (), **declared: type[Declared]) -> Callable[[Command], Command]:
    """The command gets an instance of each class, under its keyword here. Options that only a program can give are left
    out. `brief` names the options that --help lists."""

    def decorated(command: Command) -> Command:
        own = [one for one in inspect.signature(command, eval_str=True).parameters.values() if one.name not in declared]
        options = {
            name: [item for item in dataclasses.fields(kind) if item.metadata["kind"] is not object]
            for name, kind in declared.items()
        }

        @functools.wraps(command)
        def run(**arguments: Any) -> None:
            groups = {
                name: declared[name](**{item.name: _value(item, arguments.pop(item.name)) for item in items})
                for name, items in options.items()
            }
            command(**arguments, **groups)

        generated = [
            _parameter(item, name.capitalize(), item.name not in brief)
            for name, items in options.items()
            for item in items
        ]
        run.__signature__ = inspect.Signature([*own, *generated])  # type: ignore[attr-defined]
        run.__annotations__ = {}
        return run

    return decorated


def _value(item: dataclasses.Field[Any], value: Any) -> object:
    if value is None and "source" in item.metadata:  # it was not named
        return item.default
    return tuple(value or ()) if item.metadata["kind"] is tuple else value


def _parameter(item: dataclasses.Field[Any], panel: str, is_hidden: bool) -> inspect.Parameter:
    metadata, kind = item.metadata, item.metadata["kind"]
    meaning = metadata["meaning"]
    default = item.default
    shown: bool | str = default not in (None, ())
    if "source" in metadata:
        default, shown = None, f"{item.default}, or {metadata['source']}"
    option = typer.Option(
        help=f"{meaning[:1].upper()}{meaning[1:]}.",
        metavar=metadata["unit"].upper() or None,
        min=metadata.get("low"),
        max=metadata.get("high"),
        show_default=shown,
        rich_help_panel=panel,
        hidden=is_hidden,
    )
    if kind is tuple:
        return inspect.Parameter(
            item.name, inspect.Parameter.KEYWORD_ONLY, default=None, annotation=Annotated[list[str] | None, option]
        )
    return inspect.Parameter(
        item.name,
        inspect.Parameter.KEYWORD_ONLY,
        default=default,
        annotation=Annotated[kind if default is not None else kind | None, option],
    )
