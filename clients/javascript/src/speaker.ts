import type { CallOptions, Connection } from "./connection.js";
import { Collection } from "./documents.js";
import type { UseOptions } from "./pool.js";
import { defined } from "./values.js";

export type Parameters = readonly unknown[] | Record<string, unknown>;
export type Row = Record<string, unknown>;

/** The result of a SQL statement. */
export class Result<R = Row> {
  constructor(
    /** The column names; empty for a statement without rows. */
    readonly names: string[],
    /** Each row as a list, which also works if two columns have the same name. */
    readonly values: unknown[][],
    /** Rows returned or changed; -1 for other statements. */
    readonly rowCount: number,
    readonly tag: string,
    readonly notices: string[],
  ) {}

  /** Each row as an object. */
  get rows(): R[] {
    return this.values.map((row) => objectOf(this.names, row) as R);
  }
}

export interface GraphqlResult<D = Record<string, unknown>> {
  data?: D | null;
  errors?: { message: string; path?: (string | number)[]; extensions?: Record<string, unknown> }[];
  extensions?: Record<string, unknown>;
}

export function objectOf(names: string[], row: unknown[]): Row {
  return Object.fromEntries(names.map((name, index) => [name, row[index]]));
}

/** What a database and a transaction have in common. */
export abstract class Speaker {
  /** @internal */
  abstract use<T>(work: (connection: Connection) => Promise<T>, options?: UseOptions<T>): Promise<T>;
  /** @internal */
  abstract giveBack(connection: Connection): void;

  /** Runs SQL; parameters for each `?` (or `$1`), or by name for `:name`. */
  sql<R = Row>(text: string, parameters: Parameters = [], options?: CallOptions): Promise<Result<R>> {
    const values = defined(parameters) as Parameters;
    const subject = Array.isArray(values) && values.length ? { call: "route" as const, name: text, values } : undefined;
    return this.use((connection) => sql<R>(connection, text, values, options), { subject });
  }

  /** Runs a GraphQL operation. */
  async graphql<D = Record<string, unknown>>(
    text: string, variables?: Record<string, unknown>, operationName?: string,
  ): Promise<GraphqlResult<D>> {
    const parts = [text, defined(variables), operationName];
    const [, json] = await this.use((connection) => connection.call("graphql", parts));
    return JSON.parse(Buffer.from(json as Uint8Array).toString()) as GraphqlResult<D>;
  }

  collection<D extends object = Record<string, any>>(name: string): Collection<D> {
    return new Collection<D>(this, name);
  }
}

async function sql<R>(
  connection: Connection, text: string, parameters: Parameters, options?: CallOptions,
): Promise<Result<R>> {
  const cached = connection.texts.get(text);
  const answer = cached
    ? await connection.call("run", [cached.number, parameters], options)
    : await connection.call("sql", [text, parameters], options);
  const [, sentNames, , rows, tag, rowCount, rest, notices, , number] = answer as
    [string, string[] | null, unknown, unknown[][] | null, string, number, number | null, string[], 0, number | null];
  const names = sentNames ?? cached?.names ?? [];
  if (cached) cached.names = names;
  else if (number !== null) connection.texts.set(text, { number, names });
  const values = rows ?? [];
  for (let isMore = rest !== null; isMore;) {
    const [, page, more] = await connection.call("next", [rest], options) as [string, unknown[][], boolean];
    for (const row of page) values.push(row);
    isMore = more;
  }
  return new Result<R>(names, values, rowCount, tag, notices);
}
