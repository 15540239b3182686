// A WebSocket proxy between a gateway and the real server, which records and injects frames.
import { once } from 'node:events';
import type { AddressInfo } from 'node:net';
import { onTestFinished } from 'vitest';
import { WebSocket, WebSocketServer } from 'ws';

export interface Sent {
  type: string;
  id?: number;
  frames?: { stream: number; frame: Sent }[];
}

export async function startRelay(target: string) {
  const server = new WebSocketServer({ host: '127.0.0.1', port: 0 });
  await once(server, 'listening');
  const relay = {
    url: `http://127.0.0.1:${String((server.address() as AddressInfo).port)}`,
    /** The types of the gateway's frames, and of those within `send`. */
    sent: [] as string[],
    /** For each type, a function that responds to the next such frame in place of the server. */
    intercept: new Map<string, (frame: Sent) => object>(),
    dropsResume: false,
    push: (frame: object) => server.clients.forEach((client) => client.send(JSON.stringify(frame))),
    cut: () => server.clients.forEach((client) => client.terminate()),
  };
  server.on('connection', (client, { url, headers: { authorization = '' } }) => {
    const upstream = new WebSocket(target + (relay.dropsResume ? '/v1/gateway' : String(url)), {
      headers: { authorization },
    });
    upstream.on('message', (data: Buffer) => client.send(String(data)));
    upstream.on('error', () => {}).on('close', () => client.close(1011));
    client.on('close', () => upstream.terminate());
    client.on('message', (data: Buffer) => {
      const frame = JSON.parse(String(data)) as Sent;
      if (frame.type !== 'ping') relay.sent.push(...(frame.frames?.map((inner) => inner.frame.type) ?? [frame.type]));
      const respond = relay.intercept.get(frame.type);
      relay.intercept.delete(frame.type);
      if (respond) relay.push(respond(frame));
      else upstream.send(String(data));
    });
  });
  onTestFinished(() => {
    relay.cut();
    server.close();
  });
  return relay;
}
