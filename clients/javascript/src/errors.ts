/** An error from the server: `code` is stable, `sqlstate` is PostgreSQL's code. */
export class PhantomError extends Error {
  readonly code: string = "internal";
  /** Whether a retry may succeed. */
  readonly retry: boolean = false;
  readonly sqlstate?: string;
  /** The character in the statement, counted from 1. */
  readonly position?: number;
  readonly table?: string;
  readonly column?: string;
  readonly constraint?: string;
  readonly detail?: string;
  /** For document errors: MongoDB's error number, and what its server would have answered. */
  readonly number?: number;
  readonly details?: unknown;

  constructor(fields: { message: string; code: string }) {
    super(fields.message);
    this.name = "PhantomError";
    Object.assign(this, fields);
  }
}

/** `cause`: the server's error, if it has said that it does not lead. */
export function lost(message: string, cause?: PhantomError): PhantomError {
  return new PhantomError({ message, code: "connection_lost", retry: true, ...(cause && { cause }) } as PhantomError);
}

/** Throws the error of a failed reconnection, for a call that a server may have got. It keeps its code. */
export function unknown(error: unknown): never {
  const doubt = "; it is unknown whether the call took effect";
  if (!(error instanceof PhantomError) || error.message.endsWith(doubt)) throw error;
  const message = error.message + doubt;
  throw new PhantomError({ ...error, message, retry: false } as PhantomError);
}

export function isLost(error: unknown): boolean {
  return error instanceof PhantomError && error.code === "connection_lost";
}
