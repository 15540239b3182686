// Runs the three nodes that all scenarios share, and calls them like an app's backend.
import { spawn } from 'node:child_process';
import { createHmac, randomUUID } from 'node:crypto';
import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { Entrances } from './deployment.js';
import { until } from './wait.js';

const SETTINGS = {
  ROLLCALL_CLUSTER__PARTITIONS: '3',
  // A busy machine must not cause elections.
  ROLLCALL_CLUSTER__HEARTBEAT_MS: '500',
  ROLLCALL_CLUSTER__ELECTION_MS: '2000',
  // Longer than a run, so that no session ends merely because time has passed.
  ROLLCALL_PRESENCE__GRACE_MS: '600000',
  ROLLCALL_PRESENCE__SESSION_TTL_MS: '600000',
  // Clients derive their silence timeout from it.
  ROLLCALL_PRESENCE__PING_INTERVAL_MS: '3000',
};

export interface Presence {
  status: string;
  text: string | null;
  version: number;
  stale: boolean;
}

interface Session {
  session: string;
  activity: string;
  meta: object;
}

export interface Node {
  url: string;
  entrances: Entrances;
  pid: number;
}

export class Cluster {
  private constructor(
    readonly nodes: [Node, Node, Node],
    readonly directory: string,
    readonly key: string,
  ) {}

  /** The nodes and their data last until this process exits. */
  static async start(binary: string): Promise<Cluster> {
    const directory = mkdtempSync(join(tmpdir(), 'rollcall-conformance-'));
    const args = ['dev', '--nodes', '3', '--port', '0', '--data-dir', directory];
    const child = spawn(binary, args, { env: { ...process.env, ...SETTINGS }, detached: true });
    let output = '';
    process.once('exit', () => {
      child.kill('SIGTERM');
      // Each node has a process group of its own.
      for (const [, pid] of output.matchAll(/, process (\d+)/g)) {
        try {
          process.kill(Number(pid), 'SIGKILL');
        } catch {
          // A scenario has killed it.
        }
      }
      rmSync(directory, { recursive: true, force: true, maxRetries: 5 });
    });
    for (const stream of [child.stdout, child.stderr]) stream.on('data', (data: Buffer) => (output += String(data)));
    await until(() => output.includes('Ctrl-C') || child.exitCode !== null || output);
    const lines = [...output.matchAll(/listening on (http:\S+), process (\d+)/g)];
    const [one, two, three] = lines.map(([, url = '', pid]) => ({
      url,
      entrances: { users: url, services: url },
      pid: Number(pid),
    }));
    if (!one || !two || !three) throw new Error(`The cluster did not start:\n${output}`);
    const key = readFileSync(join(directory, 'auth.key'), 'utf8').trimEnd();
    const cluster = new Cluster([one, two, three], directory, key);
    const monitor = cluster.token({ sub: 'suite', scope: 'monitor' });
    // A new cluster first adds replicas.
    await until(async () => {
      const status = await cluster.call<{ moves: unknown[] }>('GET', '/cluster/status', undefined, monitor);
      return !status.moves.length || status;
    });
    return cluster;
  }

  token(claims: object, lifetimeS = 3_600): string {
    const encode = (value: object) => Buffer.from(JSON.stringify(value)).toString('base64url');
    const iat = Math.floor(Date.now() / 1_000);
    const signed = `${encode({ alg: 'HS256', kid: 'local' })}.${encode({ iat, exp: iat + lifetimeS, ...claims })}`;
    return `${signed}.${createHmac('sha256', this.key).update(signed).digest('base64url')}`;
  }

  /** Calls the first node, and retries while it is unavailable. */
  async call<T>(
    method: string,
    path: string,
    body?: object,
    token = this.token({ sub: 'suite', scope: 'service' }),
  ): Promise<T> {
    const headers = {
      authorization: `Bearer ${token}`,
      'content-type': 'application/json',
      ...(method !== 'GET' && path.startsWith('/users/') && { 'idempotency-key': randomUUID() }),
    };
    let text = '';
    await until(async () => {
      const response = await fetch(`${this.nodes[0].url}/v1${path}`, {
        method,
        headers,
        body: body ? JSON.stringify(body) : null,
      });
      text = await response.text();
      if (!response.ok && response.status !== 503) throw new Error(`${method} ${path}: ${text}`);
      return response.ok || text;
    });
    return JSON.parse(text || 'null') as T;
  }

  presence(user: string): Promise<Presence> {
    return this.call('GET', `/users/${user}/presence`);
  }

  async sessions(user: string): Promise<Session[]> {
    return (await this.call<{ sessions: Session[] }>('GET', `/users/${user}/sessions`)).sessions;
  }

  /** What must stay the same across a reconnect. Every change that a friend can see raises the version. */
  async footprint(user: string): Promise<object> {
    const { status, version } = await this.presence(user);
    return { status, version, sessions: (await this.sessions(user)).map(({ session }) => session) };
  }

  async members(room: string): Promise<{ member: string; state: object }[]> {
    return (await this.call<{ members: { member: string; state: object }[] }>('GET', `/rooms/${room}`)).members;
  }

  async bringOnline(user: string): Promise<void> {
    await this.call('POST', `/users/${user}/sessions`, {});
  }

  async setText(user: string, text: string): Promise<void> {
    await this.call('PUT', `/users/${user}/status`, { status: 'online', text });
  }

  async befriend(one: string, other: string): Promise<void> {
    await this.call('POST', `/users/${one}/contacts`, { add: [other] });
    await this.call('POST', `/users/${other}/contacts`, { add: [one] });
  }
}
