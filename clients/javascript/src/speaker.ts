import type { CallOptions, Connection } from "./connection.js";
import { Collection, Cursor, type Filter } from "./documents.js";
import {
  download, downloadAll, withUpload, type ExportFormat, type Imported, type ImportOptions, type LoadOptions,
} from "./files.js";
import { bytesOf, Keys, type Bytes } from "./keys.js";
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

export function responseOf<D>(json: Uint8Array): GraphqlResult<D> {
  return JSON.parse(Buffer.from(json).toString()) as GraphqlResult<D>;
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

  /** Runs one INSERT, UPDATE, DELETE or MERGE for each row of parameters: for all of them, or for none. */
  executeMany<R = Row>(text: string, rows: Parameters[], options?: CallOptions): Promise<Result<R>> {
    const parts = [text, defined(rows), true];
    return this.use(async (used) => resultOf<R>(used, await used.call("many", parts, options), [], options));
  }

  /** Runs SQL whose COPYs and read_file() name paths: those of `read`, with their contents, and those of `written`. */
  script<R = Row>(
    text: string, parameters: Parameters,
    { read = {}, written = [] }: { read?: Record<string, Bytes>; written?: string[] },
  ): Promise<{ result: Result<R>; written: Map<string, Buffer> }> {
    const files = Object.entries(read).map(([path, data]) => [path, bytesOf(data)!] as const);
    const sizes = files.map(([path, { length }]) => [path, length]);
    return this.use(async (used) => {
      const run = (file: number | null) => used.call("script", [text, defined(parameters), file, sizes, written]);
      const upload = Buffer.concat(files.map(([, data]) => data));
      const result = await resultOf<R>(used, await (files.length ? withUpload(used, upload, run) : run(null)), []);
      return { result, written: written.length ? await downloadAll(used, await used.call("written", [])) : new Map() };
    });
  }

  /** Runs COPY ... FROM STDIN with this data, and gives the number of rows. */
  async copyFrom(text: string, data: Bytes): Promise<number> {
    return (await this.withFile(data, (file) => ["copy", [text, [], null, file]]))[1] as number;
  }

  /** Runs COPY ... TO STDOUT, and gives its output. */
  copyTo(text: string): Promise<Buffer> {
    return this.use(async (used) => download(used, (await used.call("copy", [text, [], null, null]))[2]));
  }

  /** Adds the rows of a stream in Arrow's IPC format, as `tableToIPC` of apache-arrow makes it; gives their number. */
  async load(table: string, data: Uint8Array, { columns, schema = "", create }: LoadOptions = {}): Promise<number> {
    const where = create ? [schema, true] : [schema];
    return (await this.withFile(data, (file) => ["load", [table, file, columns, ...where]]))[1] as number;
  }

  /** Imports the contents of a file, as `phantomdb import` does. */
  async import(table: string, data: Bytes, options: ImportOptions = {}): Promise<Imported> {
    const { schema = "", form = {}, primaryKey, fileName, dryRun, ...others } = options;
    const job = defined({
      ...others, name: [schema, table], form, primary_key: primaryKey, file_name: fileName, is_dry_run: dryRun,
    });
    const answer = await this.withFile(data, (file) => ["import", [file, job]]);
    const [, rowCount, refused, created, , notes, preview] = answer;
    return { rowCount, refused, created, notes, preview } as Imported;
  }

  /** The rows of a table or a query, as a file. CSV has a header. */
  export(what: string, kind: ExportFormat = "csv"): Promise<Buffer> {
    const format = kind === "csv" ? { kind, delimiter: ",", null: "", has_header: true } : { kind };
    return this.use(async (used) => download(used, (await used.call("export", [what, format]))[2]));
  }

  private withFile(data: Bytes, call: (file: number) => [string, unknown[]]): Promise<unknown[]> {
    return this.use((used) => withUpload(used, bytesOf(data)!, (file) => used.call(...call(file))));
  }

  get kv(): Keys {
    return new Keys(this);
  }

  /** Runs a GraphQL operation. */
  async graphql<D = Record<string, unknown>>(
    text: string, variables?: Record<string, unknown>, operationName?: string,
  ): Promise<GraphqlResult<D>> {
    const parts = [text, defined(variables), operationName];
    const [, json] = await this.use((connection) => connection.call("graphql", parts));
    return responseOf<D>(json as Uint8Array);
  }

  collection<D extends object = Record<string, any>>(name: string): Collection<D> {
    return new Collection<D>(this, name);
  }

  /** `options`: those of MongoDB's command, such as `validator`. */
  async createCollection<D extends object = Record<string, any>>(
    name: string, options: Record<string, unknown> = {},
  ): Promise<Collection<D>> {
    await this.ofDocuments("create_collection", [name], defined(options));
    return this.collection<D>(name);
  }

  async dropCollection(name: string): Promise<void> {
    await this.ofDocuments("drop_collection", [name]);
  }

  listCollectionNames(): Promise<string[]> {
    return this.ofDocuments("list_collection_names", []);
  }

  listCollections(filter: Filter = {}): Cursor<Record<string, any>> {
    return new Cursor(this, ["documents", null, "list_collections", [], { filter }]);
  }

  /** Runs one of MongoDB's commands, such as collMod. */
  command(command: Record<string, unknown>): Promise<Record<string, any>> {
    return this.ofDocuments("command", [command]);
  }

  private async ofDocuments(method: string, parts: unknown[], named: unknown = {}): Promise<any> {
    return (await this.use((used) => used.call("documents", [null, method, parts, named])))[1];
  }
}

async function sql<R>(
  connection: Connection, text: string, parameters: Parameters, options?: CallOptions,
): Promise<Result<R>> {
  const cached = connection.texts.get(text);
  const answer = cached
    ? await connection.call("run", [cached.number, parameters], options)
    : await connection.call("sql", [text, parameters], options);
  const names = answer[1] as string[] | null ?? cached?.names ?? [], number = answer[9] as number | null;
  if (cached) cached.names = names;
  else if (number !== null) connection.texts.set(text, { number, names });
  return resultOf<R>(connection, answer, names, options);
}

/** An answer of rows, with all its pages. `known`: the names of its columns, if it leaves them out. */
async function resultOf<R>(
  connection: Connection, answer: unknown[], known: string[], options?: CallOptions,
): Promise<Result<R>> {
  const [, names, , rows, tag, rowCount, rest, notices] = answer as
    [string, string[] | null, unknown, unknown[][] | null, string, number, number | null, string[]];
  const values = rows ?? [];
  for (let isMore = rest !== null; isMore;) {
    const [, page, more] = await connection.call("next", [rest], options) as [string, unknown[][], boolean];
    for (const row of page) values.push(row);
    isMore = more;
  }
  return new Result<R>(names ?? known, values, rowCount, tag, notices);
}
