// Reads a client's manifest, and injects its bug.
import { readFileSync, writeFileSync } from 'node:fs';
import { dirname, resolve } from 'node:path';

const CAPABILITIES = [
  'client',
  'watch',
  'suspend',
  'network',
  'ping_ms',
  'my_status',
  'known_versions',
  'local_stale',
  'http',
  'webhooks',
  'feed',
  'gateway',
  'status_order',
  'dnd',
  'offline_text',
  'observe',
  'scheduled',
  'room_users',
  'held_writes',
  'ended_sessions',
  'displace',
] as const;
export type Capability = (typeof CAPABILITIES)[number];

export interface Manifest {
  directory: string;
  build?: string;
  command: string;
  capabilities: Capability[];
  bug: { file: string; find: string; replace: string; fails: string };
}

export function readManifest(path: string): Manifest {
  const { command, capabilities, bug, ...rest } = JSON.parse(readFileSync(path, 'utf8')) as Partial<Manifest>;
  if (!command || !capabilities || !bug) throw new Error(`${path} needs command, capabilities and bug.`);
  const unknown = capabilities.find((name) => !CAPABILITIES.includes(name));
  if (unknown) throw new Error(`${path}: ${unknown} is not a capability. Use ${CAPABILITIES.join(', ')}.`);
  const directory = dirname(path);
  const file = resolve(directory, bug.file);
  // Checked on every run, so that the bug keeps up with the code.
  if (readFileSync(file, 'utf8').split(bug.find).length !== 2)
    throw new Error(`${path}: update bug.find, which must occur exactly once in ${bug.file}.`);
  return { ...rest, directory, command, capabilities, bug: { ...bug, file } };
}

/** Runs `block` while the client's source has the bug. */
export async function withBug<T>({ bug }: Manifest, block: () => Promise<T>): Promise<T> {
  const source = readFileSync(bug.file, 'utf8');
  const restore = () => writeFileSync(bug.file, source);
  process.once('exit', restore);
  try {
    writeFileSync(bug.file, source.split(bug.find).join(bug.replace));
    return await block();
  } finally {
    process.off('exit', restore);
    restore();
  }
}
