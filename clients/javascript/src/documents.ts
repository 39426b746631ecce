/** Collections, with the names, options and results of MongoDB's driver for Node. */
import type { Source } from "./pool.js";
import { Named } from "./values.js";

export type Filter = Record<string, unknown>;
export type Update = Record<string, unknown> | Record<string, unknown>[];
export type Sort = string | Record<string, 1 | -1> | [string, 1 | -1][];

export interface ChangeOptions {
  upsert?: boolean;
  arrayFilters?: Filter[];
  hint?: string;
  let?: Record<string, unknown>;
}
export interface FindOptions {
  projection?: Record<string, unknown> | string[];
  sort?: Sort;
  skip?: number;
  limit?: number;
  hint?: string;
  let?: Record<string, unknown>;
  maxTimeMS?: number;
}
export interface FindOneAndOptions extends ChangeOptions {
  projection?: Record<string, unknown>;
  sort?: Sort;
  /** Whether to return the document before or after the change; "before" by default. */
  returnDocument?: "before" | "after";
}
export interface IndexOptions {
  name?: string;
  unique?: boolean;
  weights?: Record<string, number>;
  default_language?: string;
  partialFilterExpression?: Filter;
  expireAfterSeconds?: number;
}
export interface SearchIndexDescription {
  /** "default" unless given. */
  name?: string;
  /** For `$search` unless given. */
  type?: "search" | "vectorSearch";
  definition: Record<string, unknown>;
}
export interface InsertOneResult { acknowledged: boolean; insertedId: unknown }
export interface InsertManyResult { acknowledged: boolean; insertedIds: unknown[] }
export interface UpdateResult {
  acknowledged: boolean;
  matchedCount: number;
  modifiedCount: number;
  upsertedId: unknown;
}
export interface DeleteResult { acknowledged: boolean; deletedCount: number }
export interface BulkWriteResult {
  acknowledged: boolean;
  insertedCount: number;
  matchedCount: number;
  modifiedCount: number;
  deletedCount: number;
  upsertedCount: number;
}
export type Operation<D> =
  | { insertOne: { document: D } }
  | { updateOne: { filter: Filter; update: Update } & ChangeOptions }
  | { updateMany: { filter: Filter; update: Update } & ChangeOptions }
  | { replaceOne: { filter: Filter; replacement: D; upsert?: boolean } }
  | { deleteOne: { filter: Filter } }
  | { deleteMany: { filter: Filter } };

const OF_ONE = /_one(_|$)/; // the methods whose first argument names one document

/** Names as the protocol has them: arrayFilters -> array_filters. */
function named(options: object): Record<string, unknown> {
  const given = Object.entries(options).filter(([, value]) => value !== undefined);
  return Object.fromEntries(given.map(([name, value]) => [
    name === "maxTimeMS" ? "max_time_ms"
      : name === "partialFilterExpression" || name === "expireAfterSeconds" ? name
      : name.replace(/[A-Z]/g, (letter) => `_${letter.toLowerCase()}`), value]));
}

/** The documents of one snapshot, fetched in pages: iterate with `for await`, or take them all. */
export class Cursor<D> implements AsyncIterable<D> {
  /** @internal */
  constructor(private readonly source: Source, private readonly call: [string, ...unknown[]]) {}

  async *[Symbol.asyncIterator](): AsyncIterator<D> {
    const [name, ...parts] = this.call;
    const [connection, answer] = await this.source.use(
      async (used) => [used, await used.call(name, parts)] as const, { keeps: ([, reply]) => reply[2] !== null });
    let [, page, rest] = answer as [string, D[], number | null];
    try {
      yield* page;
      for (let isMore = rest !== null; isMore;) {
        [, page, isMore] = await connection.call("next", [rest]) as [string, D[], boolean];
        yield* page;
      }
    } finally {
      if (rest !== null) {
        await connection.release("forget", [rest]);
        this.source.giveBack(connection);
      }
    }
  }

  /** The plan of a find() or an aggregate(). */
  async explain(): Promise<Record<string, any>> {
    const [name, collection, options, parts] = this.call;
    if (name !== "find" && options !== "aggregate") throw new TypeError("only find() and aggregate() have a plan");
    const asked = name === "find" ? options : { pipeline: (parts as unknown[])[0] };
    return (await this.source.use((used) => used.call("explain", [collection, asked])))[1] as Record<string, any>;
  }

  async toArray(): Promise<D[]> {
    const documents: D[] = [];
    for await (const document of this) documents.push(document);
    return documents;
  }
}

export class Collection<D extends object = Record<string, any>> {
  /** @internal */
  constructor(private readonly source: Source, readonly name: string) {}

  private async call(method: string, parts: unknown[], options: object = {}): Promise<any> {
    const id = OF_ONE.test(method) ? (parts[0] as Filter | undefined)?._id : undefined;
    const subject = id === undefined ? undefined : { call: "collection_route" as const, name: this.name, values: [id] };
    const [, result] = await this.source.use(
      (connection) => connection.call("documents", [this.name, method, parts, named(options)]), { subject });
    return result instanceof Named ? result.fields : result;
  }

  find(filter: Filter = {}, options: FindOptions = {}): Cursor<D> {
    return new Cursor(this.source, ["find", this.name, { filter, ...named(options) }]);
  }

  aggregate<R = Record<string, any>>(pipeline: Record<string, unknown>[]): Cursor<R> {
    return new Cursor(this.source, ["documents", this.name, "aggregate", [pipeline], {}]);
  }

  findOne(filter: Filter = {}, options: FindOptions = {}): Promise<D | null> {
    return this.call("find_one", [filter], options);
  }

  countDocuments(filter: Filter = {}): Promise<number> {
    return this.call("count_documents", [filter]);
  }

  estimatedDocumentCount(): Promise<number> {
    return this.call("estimated_document_count", []);
  }

  distinct(key: string, filter: Filter = {}): Promise<unknown[]> {
    return this.call("distinct", [key, filter]);
  }

  async insertOne(document: D): Promise<InsertOneResult> {
    const { acknowledged, inserted_id } = await this.call("insert_one", [document]);
    return { acknowledged, insertedId: inserted_id };
  }

  async insertMany(documents: D[], options: { ordered?: boolean } = {}): Promise<InsertManyResult> {
    const { acknowledged, inserted_ids } = await this.call("insert_many", [documents], options);
    return { acknowledged, insertedIds: inserted_ids };
  }

  updateOne(filter: Filter, update: Update, options?: ChangeOptions): Promise<UpdateResult> {
    return this.change("update_one", filter, update, options);
  }

  updateMany(filter: Filter, update: Update, options?: ChangeOptions): Promise<UpdateResult> {
    return this.change("update_many", filter, update, options);
  }

  replaceOne(filter: Filter, replacement: D, options?: { upsert?: boolean; hint?: string }): Promise<UpdateResult> {
    return this.change("replace_one", filter, replacement, options);
  }

  private async change(method: string, filter: Filter, update: object, options?: object): Promise<UpdateResult> {
    const { acknowledged, raw_result: raw } = await this.call(method, [filter, update], options);
    const upsertedId = raw.upserted ?? null;
    return { acknowledged, matchedCount: upsertedId === null ? raw.n : 0, modifiedCount: raw.nModified, upsertedId };
  }

  async deleteOne(filter: Filter): Promise<DeleteResult> {
    const { acknowledged, raw_result: raw } = await this.call("delete_one", [filter]);
    return { acknowledged, deletedCount: raw.n };
  }

  async deleteMany(filter: Filter): Promise<DeleteResult> {
    const { acknowledged, raw_result: raw } = await this.call("delete_many", [filter]);
    return { acknowledged, deletedCount: raw.n };
  }

  findOneAndUpdate(filter: Filter, update: Update, options?: FindOneAndOptions): Promise<D | null> {
    return this.findOneAnd("update", [filter, update], options);
  }

  findOneAndReplace(filter: Filter, replacement: D, options?: FindOneAndOptions): Promise<D | null> {
    return this.findOneAnd("replace", [filter, replacement], options);
  }

  findOneAndDelete(filter: Filter, options?: Pick<FindOneAndOptions, "projection" | "sort">): Promise<D | null> {
    return this.findOneAnd("delete", [filter], options);
  }

  private findOneAnd(what: string, parts: unknown[], options: FindOneAndOptions = {}): Promise<D | null> {
    const { returnDocument, ...others } = options;
    return this.call(`find_one_and_${what}`, parts,
      returnDocument === undefined ? others : { ...others, returnDocument: returnDocument === "after" });
  }

  async bulkWrite(operations: Operation<D>[], options: { ordered?: boolean } = {}): Promise<BulkWriteResult> {
    const sent = operations.flatMap((operation) => Object.entries(operation).map(
      ([name, fields]) => new Named(name[0]!.toUpperCase() + name.slice(1), named(fields as object))));
    const { acknowledged, bulk_api_result: raw } = await this.call("bulk_write", [sent], options);
    return {
      acknowledged, insertedCount: raw.nInserted, matchedCount: raw.nMatched, modifiedCount: raw.nModified,
      deletedCount: raw.nRemoved, upsertedCount: raw.nUpserted,
    };
  }

  createIndex(keys: Sort | Record<string, 1 | -1 | "text">, options: IndexOptions = {}): Promise<string> {
    return this.call("create_index", [typeof keys === "object" && !Array.isArray(keys) ? Object.entries(keys) : keys],
      options);
  }

  createIndexes(indexes: ({ key: Record<string, 1 | -1 | "text"> } & IndexOptions)[]): Promise<string[]> {
    return this.call("create_indexes", [indexes.map((keys) => new Named("IndexModel", { keys }))]);
  }

  listIndexes(): Cursor<Record<string, any>> {
    return new Cursor(this.source, ["documents", this.name, "list_indexes", [], {}]);
  }

  /** The key of each index, by its name. */
  async indexInformation(): Promise<Record<string, [string, unknown][]>> {
    const indexes: Record<string, { key: [string, unknown][] }> = await this.call("index_information", []);
    return Object.fromEntries(Object.entries(indexes).map(([name, { key }]) => [name, key]));
  }

  dropIndexes(): Promise<void> {
    return this.call("drop_indexes", []);
  }

  dropIndex(name: string): Promise<void> {
    return this.call("drop_index", [name]);
  }

  /** Gives the name of the index when it is ready. */
  createSearchIndex(description: SearchIndexDescription): Promise<string> {
    return this.call("create_search_index", [named(description)]);
  }

  createSearchIndexes(descriptions: SearchIndexDescription[]): Promise<string[]> {
    const models = descriptions.map((description) => new Named("SearchIndexModel", { model: named(description) }));
    return this.call("create_search_indexes", [models]);
  }

  updateSearchIndex(name: string, definition: Record<string, unknown>): Promise<void> {
    return this.call("update_search_index", [name, definition]);
  }

  dropSearchIndex(name: string): Promise<void> {
    return this.call("drop_search_index", [name]);
  }

  listSearchIndexes(name?: string): Cursor<Record<string, any>> {
    return new Cursor(this.source, ["documents", this.name, "list_search_indexes", [name], {}]);
  }

  /** Those of createCollection(). */
  options(): Promise<Record<string, any>> {
    return this.call("options", []);
  }

  async rename(name: string, { dropTarget = false }: { dropTarget?: boolean } = {}): Promise<Collection<D>> {
    await this.source.use((used) => used.call("documents", [this.name, "rename", [name], { dropTarget }]));
    return new Collection<D>(this.source, name);
  }

  drop(): Promise<void> {
    return this.call("drop", []);
  }
}
