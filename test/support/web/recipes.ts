/** Runs the recipes of docs/frameworks.md, exactly as the page prints them. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdirSync, readFileSync, symlinkSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { expect, onTestFinished } from 'vitest';
import { connect } from '../../../client/remote/index.ts';
import { root } from '../repository.ts';
import { temporaryDirectory } from '../temporary.ts';

const page = readFileSync(join(root, 'docs/frameworks.md'), 'utf8');

/** Returns the code block that starts with this text. */
export const recipe = (start: string): string => {
  const block = page.split(/^```.*\n/m).find((text) => text.startsWith(start));
  if (block === undefined) throw new Error(`no recipe starts with '${start}'`);
  return block;
};

export const recipeFiles = (...names: string[]) =>
  Object.fromEntries(names.map((name) => [name, recipe(`// ${name}`)]));

export const writeFiles = (folder: string, files: Readonly<Record<string, string>>): void => {
  for (const [path, text] of Object.entries(files)) {
    mkdirSync(dirname(join(folder, path)), { recursive: true });
    writeFileSync(join(folder, path), text);
  }
};

/** The files that the recipes leave to the application. The timer repeats, so that one is pending at every stop. */
export const applicationFiles = {
  'authorize.mjs': `export const authorize = ({ request, key }) => {
    if (key === 'watched') request.signal.addEventListener('abort', () => console.log('disconnected'));
    return key !== 'private' && { caller: 'ann' };
  };`,
  'counter.mjs': `import { defineActor } from 'isochron';
    import { assign, createMachine } from 'xstate';
    export const counter = defineActor({
      name: 'counter',
      machine: createMachine({
        context: { count: 0 },
        initial: 'idle',
        states: {
          idle: { on: { arm: 'armed' } },
          armed: { after: { 200: { target: 'armed', reenter: true, actions: () => console.log('timer fired') } } },
        },
        on: { add: { actions: assign({ count: ({ context, event }) => context.count + event.by }) } },
      }),
      durable: { version: 1 },
      operable: ['add', 'arm'],
    });`,
};

/** Returns a folder with one recipe, which uses the packages of this checkout. */
export const createApplication = (file: string): string => {
  const folder = temporaryDirectory();
  writeFiles(folder, { ...applicationFiles, ...recipeFiles('actors.mjs', file) });
  mkdirSync(join(folder, 'node_modules'));
  symlinkSync(root, join(folder, 'node_modules/isochron'));
  for (const name of ['xstate', 'hono', '@hono', 'express', 'fastify', '@fastify'])
    symlinkSync(join(root, 'node_modules', name), join(folder, 'node_modules', name));
  return folder;
};

/** Starts a process that ends with the test. */
export const startProcess = (command: string, args: readonly string[], cwd: string, env: object = {}) => {
  const child = spawn(command, args, { cwd, env: { ...process.env, ...env } });
  const exited = once(child, 'close').then(([code]) => code as number | null);
  const stop = (signal: NodeJS.Signals) => {
    child.kill(signal);
    return exited;
  };
  onTestFinished(async () => void (await stop('SIGKILL')));
  let output = '';
  for (const stream of [child.stdout, child.stderr])
    stream.on('data', (text) => {
      output += text;
    });
  return { exited, stop, output: () => output, prints: (text: string) => expect.poll(() => output).toContain(text) };
};

export const startServer = async (folder: string, file: string, port: number, env: object = {}) => {
  const server = startProcess(process.execPath, [file], folder, { PORT: String(port), ...env });
  await server.prints('Ready');
  return server;
};

/** Checks requests, a shared stream, a disconnect, a graceful stop and a restart. Returns the restarted server. */
export const checkRecipe = async (port: number, start: () => ReturnType<typeof startServer>) => {
  const first = await start();
  const streamUrls = new Set<string>();
  const app = connect(`http://127.0.0.1:${port}/actors`, {
    fetch: (url, init) => {
      if (init.headers.accept === 'text/event-stream') streamUrls.add(url);
      return fetch(url, init);
    },
  });
  const ref = app.actor('counter', 'ä/b c');
  const subscriptions = [ref.subscribe({}), app.actor('counter', 'watched').subscribe({})];
  await expect.poll(ref.getSnapshot).toBeNull();
  for (const _ of ['first attempt', 'retry'])
    expect(await ref.request({ type: 'add', by: 2 }, { id: 'x' })).toMatchObject({ view: { context: { count: 2 } } });
  await expect.poll(ref.getSnapshot).toMatchObject({ context: { count: 2 } });
  expect(streamUrls.size).toBe(1);
  await expect(app.actor('counter', 'private').peek()).rejects.toMatchObject({ code: 'FORBIDDEN' });
  for (const { unsubscribe } of subscriptions) unsubscribe();
  await first.prints('disconnected');

  expect(await ref.send({ type: 'arm' })).toBe(true);
  expect(await first.stop('SIGTERM')).toBe(0);
  const second = await start();
  await second.prints('timer fired');
  expect(await ref.peek()).toMatchObject({ context: { count: 2 } });
  return second;
};
