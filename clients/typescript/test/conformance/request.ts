// The requests of the conformance suite: see clients/conformance/README.md.
import type { SettableStatus } from '../../src/index.js';
import type { DndSchedule, ScheduledStatusKind } from '../../src/server/index.js';

/** Each operation has only some of the fields. */
export interface Request {
  id: number;
  client: string;
  op: string;
  urls: string[];
  token_file: string;
  transport?: 'polling';
  ping_ms?: number;
  user: string;
  label?: string;
  /** The user and the label. The adapter adds it. */
  streamKey: string;
  users: string[];
  room: string;
  rooms: string[];
  group: string;
  activity: 'active' | 'idle';
  status: SettableStatus;
  text: string;
  show_offline?: boolean;
  clear_offline_text?: boolean;
  setting?: boolean;
  expires_in_s: number;
  schedule: DndSchedule | null;
  entry: string;
  kind: ScheduledStatusKind;
  starts_at?: number;
  ends_at: number;
  with_users: boolean;
  meta: Record<string, unknown>;
  state: Record<string, unknown>;
  listed?: boolean;
  updates: object[];
  close?: 'stream' | 'gateway';
  key: string;
  body: string;
  headers: Record<string, string>;
  secret: string;
}

export type Operations = Record<string, (request: Request) => unknown>;

export function errorCode(error: unknown): string {
  const { code, banned } = error as { code?: string; banned?: boolean };
  return banned ? 'banned' : (code ?? String(error));
}
