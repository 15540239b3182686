// Starts a cluster of three nodes with `rollcall dev`.
import { spawn, type ChildProcess } from 'node:child_process';
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';

/** What `rollcall dev` prints about a node. */
const NODE = /n(\d) listening on (http:\S+), process (\d+)/g;

export interface ClusterNode {
  url: string;
  process: number;
}

export class Cluster {
  private constructor(
    readonly nodes: readonly [ClusterNode, ClusterNode, ClusterNode],
    readonly keyFile: string,
    readonly stop: () => Promise<void>,
  ) {}

  /** `settings` are environment variables. */
  static async start(settings = {}): Promise<Cluster> {
    const folder = await mkdtemp(join(tmpdir(), 'rollcall-cluster-'));
    const args = ['dev', '--nodes', '3', '--port', '0', '--data-dir', join(folder, 'dev')];
    const env = { ...process.env, ...settings };
    const child = spawn(process.env.ROLLCALL ?? '', args, { env, stdio: ['ignore', 'pipe', 'inherit'] });
    const output = await untilReady(child);
    const [one, two, three] = [...output.matchAll(NODE)].map(([, , url = '', id]) => ({ url, process: Number(id) }));
    if (!one || !two || !three) throw new Error(`Expected three nodes:\n${output}`);
    return new Cluster([one, two, three], join(folder, 'dev', 'auth.key'), async () => {
      const ended = new Promise((resolve) => child.once('exit', resolve));
      child.kill();
      await ended;
      await rm(folder, { recursive: true, force: true });
    });
  }
}

function untilReady(child: ChildProcess): Promise<string> {
  let output = '';
  return new Promise((resolve, reject) => {
    child.stdout?.on('data', (chunk: Buffer) => {
      output += String(chunk);
      if (output.includes('Ctrl-C')) resolve(output);
    });
    child.once('exit', () => reject(new Error(`The cluster did not start:\n${output}`)));
  });
}
