import { spawn } from "node:child_process";
import { mkdtemp } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { createInterface } from "node:readline";

export interface Server {
  url: string;
  /** Ends it; `signal`: how. */
  stop(signal?: NodeJS.Signals): Promise<void>;
  signal(signal: NodeJS.Signals): void;
}

export function newFolder(): Promise<string> {
  return mkdtemp(join(tmpdir(), "phantomdb-"));
}

/** `phantomdb serve`. PYTHON: the interpreter that has PhantomDB. */
export async function serve(folder: string, port = "0", ...more: string[]): Promise<Server> {
  const server = spawn(process.env.PYTHON ?? "python3", [
    "-m", "phantomdb.cli", "serve", folder, "--port", "0", "--node-port", port, "--log-level", "error", ...more,
  ], { stdio: ["ignore", "pipe", "inherit"] });
  const ended = new Promise((resolve) => server.once("exit", resolve));
  for await (const line of createInterface(server.stdout)) {
    const url = /phantomdb:\S+/.exec(line)?.[0];
    if (url) {
      return {
        url,
        signal: (signal) => void server.kill(signal),
        async stop(signal) {
          server.kill(signal);
          await ended;
        },
      };
    }
  }
  throw new Error("the server has not started");
}
