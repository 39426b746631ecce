"""Installs the browser libraries of the console into ../static/vendor, by npm, in the versions of package-lock.json.

setup.py runs this file before the package can be imported, so it uses the standard library alone.

GraphiQL, React and uPlot are copied as published, but for the maps and for GraphiQL's fonts, which are six sevenths of
its style. (Joined anew by esbuild, GraphiQL is not smaller: CodeMirror 5, graphql-js and React are most of it.)
CodeMirror 6 is published as modules that name each other, which no browser finds; esbuild joins them into a few files,
and changes nothing else.

GraphiQL's published file holds all that it needs. npm cannot leave a dependency out, so `overrides` in package.json
puts React in place of its three, which would bring 87 more packages.
"""

from __future__ import annotations

import hashlib
import json
import re
import shutil
import subprocess
import sys
import tempfile
from pathlib import Path

HERE = Path(__file__).resolve().parent
TARGET = HERE.parent / "static" / "vendor"
MANIFESTS = "package.json", "package-lock.json"
TIMEOUT_S = 300  # of one command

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
    subprocess.run(command, cwd=folder, check=True, stdout=subprocess.DEVNULL, timeout=TIMEOUT_S)


def bundle(folder: Path) -> list[str]:
    """Writes the bundles to `folder`/out, and returns the packages that are in them."""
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
        "--log-level=warning",
        "--metafile=inputs.json",
    )
    inputs = json.loads((folder / "inputs.json").read_text("utf-8"))["inputs"]
    found = {match[1] for path in inputs if (match := re.match(r"node_modules/((?:@[^/]+/)?[^/]+)/", path))}
    return sorted(found)


def licence(package: Path) -> str:
    """Name, version and licence of one package, as it states them."""
    about = json.loads((package / "package.json").read_text("utf-8"))
    texts = [path for path in package.iterdir() if path.name.lower().startswith(("license", "licence"))]
    text = texts[0].read_text("utf-8").strip() if texts else f"Licence: {about['license']}"
    return f"{about['name']} {about['version']}\n\n{text}\n"


def build(folder: Path) -> Path:
    """Makes all files below an empty folder, and returns where they are."""
    for name in MANIFESTS:
        shutil.copy(HERE / name, folder)
    run(folder, "npm", "ci", "--ignore-scripts", "--no-audit", "--no-fund", "--fetch-retries=1", "--loglevel=error")
    packages = {*bundle(folder), *(source.split("/")[0] for source in COPIED.values())}
    output = folder / "out"
    for target, source in COPIED.items():
        text = (folder / "node_modules" / source).read_text("utf-8")
        # Browsers would ask for the maps. The system has fonts.
        text = re.sub(r"\n?(//|/\*)# sourceMappingURL=\S+( \*/)?", "", text)
        (output / target).write_text(re.sub(r"@font-face \{[^}]*\}\n*", "", text), "utf-8")
    texts = [licence(folder / "node_modules" / package) for package in sorted(packages)]
    (output / "LICENCES.txt").write_text(f"\n{'-' * 80}\n\n".join(texts), "utf-8")
    return output


def install() -> None:
    """Does nothing if the files are up to date. Their folder appears whole or not at all."""
    digest = hashlib.sha256(b"".join((HERE / name).read_bytes() for name in (*MANIFESTS, "__main__.py"))).hexdigest()
    if (TARGET / "DIGEST").exists() and (TARGET / "DIGEST").read_text("utf-8") == digest:
        return
    print("   getting the console's libraries by npm", flush=True)
    with tempfile.TemporaryDirectory() as folder, tempfile.TemporaryDirectory(None, "vendor", TARGET.parent) as beside:
        output = Path(shutil.move(build(Path(folder)), beside))
        (output / "DIGEST").write_text(digest, "utf-8")
        shutil.rmtree(TARGET, ignore_errors=True)
        output.rename(TARGET)


if __name__ == "__main__":
    try:
        install()
    except (OSError, subprocess.SubprocessError) as error:
        sys.exit(
            f"The console's libraries were not installed: {error}\nWithout them it runs queries from a plain field. "
            "With Node.js, npm and a network, add them by: python -m phantomdb.server.console.libraries"
        )
