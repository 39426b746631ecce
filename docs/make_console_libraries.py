"""Brings the browser libraries of the console into phantomdb/server/console/static/vendor:
`python docs/make_console_libraries.py`, with Node.js and npm.

GraphiQL, React and uPlot are copied as published, but for the maps and for GraphiQL's fonts, which are six sevenths of
its style. (Joined anew by esbuild, GraphiQL is not smaller: CodeMirror 5, graphql-js and React are most of it.)
CodeMirror 6 is published as modules that name each other, which no browser finds; esbuild joins them into a few files,
and changes nothing else. To bring a newer version, change it here.
"""

from __future__ import annotations

import json
import re
import shutil
import subprocess
import tempfile
from pathlib import Path

TARGET = Path(__file__).resolve().parent.parent / "phantomdb" / "server" / "console" / "static" / "vendor"

ESBUILD = "esbuild@0.28.2"
PACKAGES = [
    "codemirror@6.0.2",
    "@codemirror/lang-sql@6.10.0",
    "@codemirror/lang-javascript@6.2.5",
    "cm6-graphql@1.0.0",
    "graphql@16.14.2",
    "graphql-ws@6.4.3",
    "uplot@1.6.32",
    "react@18.3.1",
    "react-dom@18.3.1",
]
# Its bundle has all it needs inside; its dependencies are not wanted.
GRAPHIQL = "graphiql@4.1.2"

COPIED = {
    "uPlot.js": "uplot/dist/uPlot.esm.js",
    "uPlot.css": "uplot/dist/uPlot.min.css",
    "graphql-ws.js": "graphql-ws/umd/graphql-ws.min.js",
    "react.js": "react/umd/react.production.min.js",
    "react-dom.js": "react-dom/umd/react-dom.production.min.js",
    "graphiql.js": "graphiql/graphiql.min.js",
    "graphiql.css": "graphiql/graphiql.min.css",
}

# File of the bundle: what it offers. What two of them need stands in a third, loaded once.
BUNDLED = {
    "codemirror.js": """
export {EditorView, keymap, placeholder} from "@codemirror/view"
export {EditorState, Compartment, Prec} from "@codemirror/state"
export {basicSetup} from "codemirror"
export {acceptCompletion} from "@codemirror/autocomplete"
export {HighlightStyle, syntaxHighlighting, syntaxTree, ensureSyntaxTree} from "@codemirror/language"
export {setDiagnostics} from "@codemirror/lint"
export {tags} from "@lezer/highlight"
export {sql, PostgreSQL} from "@codemirror/lang-sql"
""",
    "codemirror-javascript.js": 'export {javascript, javascriptLanguage} from "@codemirror/lang-javascript"\n',
    "codemirror-graphql.js": 'export {graphql} from "cm6-graphql"\nexport {buildClientSchema} from "graphql"\n',
}


def run(folder: Path, *command: str) -> None:
    subprocess.run(command, cwd=folder, check=True, stdout=subprocess.DEVNULL)


def bundle(folder: Path) -> list[str]:
    """Writes the bundles; the packages that are in them."""
    for name, text in BUNDLED.items():
        (folder / name).write_text(text, "utf-8")
    run(
        folder,
        "node_modules/.bin/esbuild",
        *BUNDLED,
        "--bundle",
        "--splitting",
        "--format=esm",
        "--minify",
        "--target=es2022",
        "--legal-comments=none",
        "--chunk-names=codemirror-[hash]",
        "--outdir=out",
        "--metafile=inputs.json",
    )
    inputs = json.loads((folder / "inputs.json").read_text("utf-8"))["inputs"]
    found = {match[1] for path in inputs if (match := re.match(r"node_modules/((?:@[^/]+/)?[^/]+)/", path))}
    for path in (folder / "out").iterdir():
        shutil.copy(path, TARGET / path.name)
    return sorted(found)


def licence(package: Path) -> str:
    """Name, version and licence of one package, as it states them."""
    about = json.loads((package / "package.json").read_text("utf-8"))
    texts = [path for path in package.iterdir() if path.name.lower().startswith(("license", "licence"))]
    text = texts[0].read_text("utf-8").strip() if texts else f"Licence: {about['license']}"
    return f"{about['name']} {about['version']}\n\n{text}\n"


def main() -> None:
    shutil.rmtree(TARGET, ignore_errors=True)
    TARGET.mkdir(parents=True)
    with tempfile.TemporaryDirectory() as name:
        folder = Path(name)
        (folder / "package.json").write_text('{"private": true}', "utf-8")
        quiet = ("--silent", "--no-audit", "--no-fund")
        run(folder, "npm", "install", *quiet, ESBUILD)
        run(folder, "npm", "install", *quiet, "--ignore-scripts", *PACKAGES)
        run(folder, "npm", "pack", "--silent", GRAPHIQL)
        (archive,) = folder.glob("graphiql-*.tgz")
        (folder / "node_modules" / "graphiql").mkdir()
        run(folder, "tar", "-xzf", archive.name, "-C", "node_modules/graphiql", "--strip-components=1")
        for target, source in COPIED.items():
            text = (folder / "node_modules" / source).read_text("utf-8")
            # Browsers would ask for the maps. The system has fonts.
            text = re.sub(r"\n?(//|/\*)# sourceMappingURL=\S+( \*/)?", "", text)
            (TARGET / target).write_text(re.sub(r"@font-face \{[^}]*\}\n*", "", text), "utf-8")
        copied = {source.split("/")[0] for source in COPIED.values()}
        packages = sorted({*copied, *bundle(folder)})
        texts = [licence(folder / "node_modules" / package) for package in packages]
    line = "\n" + "-" * 80 + "\n\n"
    (TARGET / "LICENCES.txt").write_text(line.join(texts), "utf-8")


if __name__ == "__main__":
    main()
