/** Files for COPY, import and export. Each is whole in memory, so that it can be sent again after a lost server. */
import type { Connection } from "./connection.js";

const PIECE_BYTES = 4 << 20;

export interface LoadOptions {
  columns?: string[];
  schema?: string;
  /** Creates the table if there is none. */
  create?: boolean;
}

export interface ImportOptions {
  schema?: string;
  /** By default a missing table is created. */
  mode?: "create" | "append" | "replace";
  columns?: string[];
  /** Each as NAME=TYPE. */
  types?: string[];
  primaryKey?: string[];
  /** Its suffix may tell the format. */
  fileName?: string;
  /** Changes nothing, and gives `preview`. */
  dryRun?: boolean;
  /** The options of `phantomdb import`; what is missing is detected. */
  form?: {
    kind?: string; delimiter?: string; quote?: string; null?: string; header?: boolean; encoding?: string;
    skip?: number; decimal?: "." | ","; dates?: `${"dmy" | "mdy"}${"" | `-${number}`}`; sheet?: string;
    skip_unsupported?: boolean;
  };
}

export interface Imported {
  rowCount: number;
  /** Where each rejected row is, and why. */
  refused: string[];
  /** The CREATE TABLE of a new table. */
  created: string;
  /** What was guessed. */
  notes: string[];
  preview: unknown[][];
}

export type ExportFormat = "csv" | "text" | "jsonl" | "parquet" | "arrow";

/** Calls `work` with the number of the uploaded file. */
export async function withUpload<T>(
  connection: Connection, data: Uint8Array, work: (file: number) => Promise<T>,
): Promise<T> {
  let file: unknown = null;
  try {
    for (let at = 0; at === 0 || at < data.length; at += PIECE_BYTES) {
      [, file] = await connection.call("upload", [file, data.subarray(at, at + PIECE_BYTES)]);
    }
    return await work(file as number);
  } catch (error) { // a connection has only a few files
    if (file !== null) await connection.release("drop_file", [file]).catch(() => undefined);
    throw error;
  }
}

export async function download(connection: Connection, file: unknown): Promise<Buffer> {
  const pieces: Uint8Array[] = [];
  do pieces.push((await connection.call("download", [file, PIECE_BYTES]))[1] as Uint8Array);
  while (pieces.at(-1)!.length === PIECE_BYTES);
  return Buffer.concat(pieces);
}

/** The files of an answer that has them one after the other in one download. */
export async function downloadAll(connection: Connection, [, file, sizes]: unknown[]): Promise<Map<string, Buffer>> {
  const data = await download(connection, file);
  let at = 0;
  return new Map((sizes as [string, number][]).map(([name, size]) => [name, data.subarray(at, at += size)]));
}
