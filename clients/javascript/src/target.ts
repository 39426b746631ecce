/** Where a database is: phantomdb://[KEY@]host[:port][,host...][/name][?server=KEY], or a folder. */

const PORT = 8643;
const KEY_BYTES = 32;
const URL_PARTS = /^phantomdb:\/\/(?:([^@/?]*)@)?([^/?]+)(?:\/([^/?]*)\/?)?(?:\?server=([^&]*))?$/;
const HOST_PARTS = /^(?:\[([^\]]+)\]|([^:[\]]+))(?::(\d{1,5}))?$/;

/** A host and a port; without them `name` is the path of a Unix socket. */
export interface Server {
  name: string;
  host?: string;
  port?: number;
  /** Its public key, for an encrypted connection. */
  key?: Buffer | undefined;
}

/** Servers with the same data, and the credentials for them. */
export interface Target {
  servers: Server[];
  key: string;
  database: string;
  /** The role and the claims of its sessions. */
  identity?: { role?: string; claims?: string };
}

export function targetOf(text: string): Target {
  if (!text.includes("://")) return { servers: [{ name: `${text}/node.sock` }], key: "", database: "main" };
  const [, key = "", hosts = "", database, serverKeys] = URL_PARTS.exec(text) ?? [];
  const keys = serverKeys === undefined ? [] : decodeURIComponent(serverKeys).split(",").map(keyOf);
  const servers = hosts.split(",").map((host, index) => serverOf(host, keys[index % keys.length]));
  if (!servers.every((server) => server !== undefined) || keys.some(({ length }) => length !== KEY_BYTES)
    || (keys.length > 1 && keys.length !== servers.length)) {
    throw new TypeError(`${text.replace(/\/\/.*@/, "//")} is not a server's address: `
      + "phantomdb://[KEY@]host[:port][,host...][/name][?server=KEY]");
  }
  return { servers, key: decodeURIComponent(key), database: database || "main" };
}

export function keyOf(text: string): Buffer {
  return Buffer.from(text, "base64url");
}

export function serverOf(address: string, key: Buffer | undefined): Server | undefined {
  const [, six, other, port = PORT] = HOST_PARTS.exec(address) ?? [];
  const host = six ?? other;
  return host === undefined ? undefined : { name: `${six ? `[${six}]` : host}:${port}`, host, port: Number(port), key };
}
