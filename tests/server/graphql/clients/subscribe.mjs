// The client of the package graphql-ws: several operations on one socket, driven by lines on stdin.
//   {"id": "a", "query": "...", "variables": {}}     begins one          {"id": "a", "stop": true}     ends it
// What it gets goes to stdout, one line of JSON for each event.
import readline from 'node:readline';
import { createClient } from 'graphql-ws';
import WebSocket from 'ws';

const [url, retries] = [process.argv[2], Number(process.argv[3] ?? 0)];
const tell = (event) => console.log(JSON.stringify(event));
const client = createClient({
  url, webSocketImpl: WebSocket, lazy: false, retryAttempts: retries, retryWait: () => new Promise((done) => setTimeout(done, 200)),
  shouldRetry: () => true, keepAlive: 1000, onNonLazyError: (error) => tell({ closed: error.code ?? String(error) }),
  on: { connected: () => tell({ connected: true }), closed: (event) => tell({ closed: event.code }) },
});
const stops = new Map();
for await (const line of readline.createInterface({ input: process.stdin })) {
  const { id, stop, ...request } = JSON.parse(line);
  if (stop) {
    stops.get(id)();
    continue;
  }
  stops.set(id, client.subscribe(request, {
    next: (result) => tell({ id, next: result }),
    error: (errors) => tell({ id, error: Array.isArray(errors) ? errors.map((error) => error.extensions.code) : String(errors.code ?? errors) }),
    complete: () => tell({ id, complete: true }),
  }));
}
await client.dispose();
