/** PhantomDB from Node.
 *
 *      const db = await connect("phantomdb://127.0.0.1:8643");
 *      const { rows } = await db.sql("SELECT name FROM item WHERE id = ?", [5]);
 */
export type { CallOptions } from "./connection.js";
export { connect, type Database, type Transaction, type TransactionOptions } from "./database.js";
export type * from "./documents.js";
export { PhantomError } from "./errors.js";
export type { ExportFormat, Imported, ImportOptions, LoadOptions } from "./files.js";
export type { Bytes, KeyReader, Keys, Range, ScanOptions } from "./keys.js";
export type { GraphqlResult, Parameters, Result, Row } from "./speaker.js";
export type {
  ConsumerBatch, KeyBatch, LiveUpdate, Notification, RowBatch, RowChange, Subscription,
} from "./subscriptions.js";
export { Bson, Interval, ObjectId, Timestamp } from "./values.js";
