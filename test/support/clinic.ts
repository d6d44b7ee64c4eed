/** Builds a copy of examples/clinic with its own npm scripts, and runs its processes on a real NATS server. */
import { type ChildProcess, execFile, spawn } from 'node:child_process';
import { once } from 'node:events';
import { cpSync, symlinkSync } from 'node:fs';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { promisify } from 'node:util';
import { onTestFinished } from 'vitest';
import { writeListings } from './pages.ts';
import { root } from './repository.ts';
import { startJetStream } from './servers/jetStreamServer.ts';
import { reservePorts } from './servers/ports.ts';
import { temporaryDirectory } from './temporary.ts';

const links = {
  ...Object.fromEntries(['hono', '@hono', 'react', 'react-dom', '@xstate'].map((name) => [name, name])),
  '.bin/esbuild': 'esbuild/bin/esbuild',
};

/** Starts three processes, which are killed when the test has finished. */
export const startClinic = async () => {
  const cwd = temporaryDirectory();
  cpSync(join(root, 'examples/clinic'), cwd, {
    recursive: true,
    filter: (path) => !/clinic\/.*(node_modules|dist)$/.test(path),
  });
  writeListings([], cwd);
  for (const [name, target] of Object.entries(links))
    symlinkSync(join(root, 'node_modules', target), join(cwd, 'node_modules', name));
  await promisify(execFile)('npm', ['run', 'build'], { cwd }).catch(({ stdout, stderr }) => {
    throw new Error(`the example does not build:\n${stdout}${stderr}`);
  });
  const nats = await startJetStream(temporaryDirectory());
  const running = new Map<number, ChildProcess>();
  const kill = async (port: number, signal: NodeJS.Signals = 'SIGKILL'): Promise<number | null> => {
    const child = running.get(port);
    if (child === undefined || !child.kill(signal)) return null;
    return (await once(child, 'close'))[0];
  };
  onTestFinished(async () => {
    await Promise.all([...running.keys()].map((port) => kill(port)));
    await nats.down('SIGKILL');
  });
  /** The distinct calls to the providers. A repeated call has the same idempotency key, and so the same line. */
  const calls = new Set<string>();
  const run = (port: number): Promise<void> =>
    new Promise((resolve, reject) => {
      const env = { ...process.env, NATS_URL: nats.url, PORT: String(port) };
      const child = spawn(process.execPath, ['dist/server.js'], { cwd, env, stdio: ['ignore', 'pipe', 'pipe'] });
      running.set(port, child);
      let errors = '';
      child.stderr.on('data', (chunk) => (errors += chunk));
      child.once('close', (code) =>
        reject(new Error(`the process on port ${port} exited with code ${code}:\n${errors}`)),
      );
      createInterface(child.stdout).on('line', (line) => (line.startsWith('listening') ? resolve() : calls.add(line)));
    });
  const ports = await reservePorts(3);
  await Promise.all(ports.map(run));
  return {
    ports,
    run,
    kill,
    natsUrl: nats.url,
    calls: () => [...calls].map((line) => line.replace(/ \(.*\)$/, '')).sort(),
  };
};
