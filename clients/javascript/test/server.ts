import { execFile, spawn } from "node:child_process";
import { mkdtemp } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { createInterface } from "node:readline";
import { mock } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import { promisify } from "node:util";

import { Connection } from "../src/connection.js";
import type { Subscription } from "../src/index.js";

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

interface Node { address: string; role: string; is_alive: boolean }

/** `phantomdb cluster`. */
export async function cluster(servers: Server[], ...words: string[]): Promise<string> {
  const url = `phantomdb://${servers.map(({ url }) => new URL(url).host).join(",")}`;
  const command = ["-m", "phantomdb.cli", "cluster", words[0]!, url, ...words.slice(1)];
  return (await promisify(execFile)(process.env.PYTHON ?? "python3", command)).stdout;
}

/** The leader, once all three vote. */
export async function settled(servers: Server[]): Promise<Server> {
  for (;; await sleep(200)) {
    const status = await cluster(servers, "status", "--json").catch(() => '{"nodes": []}');
    const { nodes } = JSON.parse(status) as { nodes: Node[] };
    const leader = nodes.find(({ role }) => role === "leader");
    if (leader && nodes.filter(({ role, is_alive }) => is_alive && role !== "learner").length === 3) {
      return servers.find(({ url }) => url.endsWith(leader.address))!;
    }
  }
}

/** Asks for the first item, and returns once the server has the subscription: it gets all commits from then on. */
export async function subscribe<T>(items: Subscription<T>): Promise<{ first: ReturnType<Subscription<T>["next"]> }> {
  const call = Connection.prototype.call;
  type Given = Parameters<typeof call>;
  let isSubscribed = false;
  const spy = mock.method(Connection.prototype, "call", async function (this: Connection, ...given: Given) {
    const answer = await call.apply(this, given);
    isSubscribed ||= given[0] === "subscribe";
    return answer;
  });
  const first = items.next();
  while (!isSubscribed) await Promise.race([first, sleep(2)]);
  spy.mock.restore();
  return { first };
}
