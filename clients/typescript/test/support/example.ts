// Starts the backend of an example on a free port.
import { spawn, type ChildProcess } from 'node:child_process';
import { dirname } from 'node:path';
import type { Server } from './server.js';

export interface Example {
  url: string;
  process: ChildProcess;
  stop: () => void;
}

export const startChat = (server: Server) => startExample(server, 'chat', 'backend.js');

export async function startExample(server: Server, name: string, script: string, port = '0'): Promise<Example> {
  const env = {
    ...process.env,
    PORT: port,
    STATE_DIR: dirname(server.keyFile),
    ROLLCALL_URL: server.url,
    ROLLCALL_AUTH_KEY: server.keyFile,
  };
  const backend = spawn('node', [script], {
    cwd: `../../examples/${name}`,
    env,
    stdio: ['ignore', 'pipe', 'inherit'],
  });
  const url = await new Promise<string>((resolve, reject) => {
    backend.stdout.on('data', (output: Buffer) => {
      const address = /http:\S+/.exec(String(output))?.[0];
      if (address) resolve(address);
    });
    backend.on('exit', () => reject(new Error(`The backend of the ${name} did not start.`)));
  });
  return { url, process: backend, stop: () => void backend.kill() };
}
