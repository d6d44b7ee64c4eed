/** Node processes: failed starts, and operator stops that persist across runs of `up`. */
import { existsSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { defineNodeProcess } from '../../../cluster/host/nodeProcess.ts';
import { StoppedNodes } from '../../../cluster/host/stoppedNodes.ts';
import { createClock } from '../../../index.ts';
import { createVirtualClock } from '../../../runtime/clock/virtualClock.ts';
import { temporaryDirectory } from '../../support/temporary.ts';

const name = 'device-1';
const isStopped = (dir: string): boolean => new StoppedNodes(dir).has(name);

test('a stopped node declines its first start, until an operator starts it', () => {
  const dir = temporaryDirectory();
  const stops = new StoppedNodes(dir);
  stops.setStopped(name, true);
  expect(isStopped(dir)).toBe(true);
  let declined = 0;
  const hooks = { started: () => undefined, exited: () => undefined, ignored: () => void declined++ };
  const unusedOptions = {
    nats: '',
    env: {},
    log: undefined as never,
    onReady: () => undefined,
    onFailedStart: () => undefined,
  };
  const program = defineNodeProcess({ name, dir, clock: createVirtualClock(), stoppedNodes: stops, ...unusedOptions });
  program.start(hooks, 1).start?.();
  expect(declined).toBe(1);
  stops.setStopped(name, false);
  expect(existsSync(join(dir, 'stopped.json'))).toBe(false);
});

test.each([
  ['process.kill(process.pid, "SIGKILL")', 0],
  // A node that receives SIGTERM exits cleanly.
  ['process.exit(0)', 0],
  ['process.exit(2)', 1],
])('only an error exit during startup counts as a failed start: %s', async (code, failures) => {
  const dir = temporaryDirectory();
  const file = join(dir, 'node.mjs');
  writeFileSync(file, code);
  let failed = 0;
  const program = defineNodeProcess({
    name,
    dir,
    file,
    nats: '',
    env: process.env,
    clock: createClock(),
    log: { write: () => undefined, writeEntry: () => undefined } as never,
    onReady: () => undefined,
    onFailedStart: () => void failed++,
  });
  await new Promise((exited) => program.start({ started: () => undefined, exited }, 1));
  expect(failed).toBe(failures);
});

test('a node that stops with the whole cluster is not recorded as stopped', () => {
  const dir = temporaryDirectory();
  const stops = new StoppedNodes(dir);
  stops.close();
  stops.setStopped(name, true);
  expect(isStopped(dir)).toBe(false);
});

test.each(['', '{', '{"device-1":true}'])('a damaged stopped.json stops no node: %j', (text) => {
  const dir = temporaryDirectory();
  writeFileSync(join(dir, 'stopped.json'), text);
  expect(isStopped(dir)).toBe(false);
});
