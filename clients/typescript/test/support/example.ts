// Starts the backend of an example on a free port.
import { spawn } from 'node:child_process';
import type { Server } from './server.js';

export interface Example {
  url: string;
  stop: () => void;
}

export const startChat = (server: Server) => startExample(server, 'chat', 'backend.js');

export async function startExample(server: Server, name: string, script: string): Promise<Example> {
  const env = { ...process.env, PORT: '0', ROLLCALL_URL: server.url, ROLLCALL_AUTH_KEY: server.keyFile };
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
  return { url, stop: () => void backend.kill() };
}
