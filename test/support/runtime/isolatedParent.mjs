/**
 * A parent process for the isolation and watchdog tests. The argument selects the scenario:
 * - `idle`, `hang`, `freeze`: runs isolated actors, for tests that kill or freeze the parent.
 * - `watchdog`, `stopped`: runs under its own watchdog.
 * - `node`: acts as a node started by `isochron up` whose event loop hangs.
 */

import { MemoryHub } from '../../../dist/bus/memory.js';
import { connectToParent } from '../../../dist/cluster/host/parentLink.js';
import { createClock } from '../../../dist/runtime/clock/clock.js';
import { measureLoopLag } from '../../../dist/runtime/clock/eventLoopLag.js';
import { Instance } from '../../../dist/runtime/core/instance/instance.js';
import { FactBoard } from '../../../dist/runtime/core/messaging/facts.js';
import { createIsolatedUnit } from '../../../dist/runtime/isolation/isolatedUnit.js';
import { silentLog } from '../../../dist/runtime/observability/log/log.js';
import { createMetrics } from '../../../dist/runtime/observability/metrics/metrics.js';
import { startWatchdog } from '../../../dist/runtime/watchdog/watchdog.js';
import { createRandom } from '../../../dist/runtime/world/random.js';
import { createMemoryStore } from '../../../dist/storage/memory/store.js';
import { doerActor } from './isolated.mjs';

const [scenario] = process.argv.slice(2);
/** The hang threshold in milliseconds. It is far above the event loop lag of a busy machine. */
const hungAfterMs = 2_000;
const clock = createClock();
const random = createRandom();
const spawned = [];
const printJson = (line) => process.stdout.write(`${JSON.stringify(line)}\n`);

/** Each actor needs its own bus, because two actors with the same definition serve the same verbs. */
const createBus = () =>
  new MemoryHub({ clock }).connect({ cluster: 'test', node: 'node-1', role: 'validator', clock, random });

const world = {
  clock,
  random,
  bus: createBus(),
  store: createMemoryStore(),
  identity: { name: 'node-1' },
  log: { ...silentLog, child: () => world.log, info: (_, { pid }) => pid !== undefined && spawned.push(pid) },
  metrics: createMetrics(),
  config: {},
  facts: new FactBoard(),
  observerOf: () => undefined,
};

const isolated = () =>
  new Promise((resolve) => {
    const unit = createIsolatedUnit(doerActor, {
      id: 'node-1/doer',
      incarnation: 1,
      isolation: 'process',
      world: { ...world, bus: createBus() },
      hungAfterMs: scenario === 'freeze' ? hungAfterMs : undefined,
      hooks: { started: () => resolve(unit), exited: ({ type }) => printJson({ exited: type }) },
    });
  });

const run = async () => {
  const units = [await isolated(), await isolated()];
  for (const unit of units) unit.deliver({ type: 'do', what: 'spawn', tells: true });
  while (spawned.length < units.length) await new Promise((resolve) => setTimeout(resolve, 10));
  if (scenario === 'hang') for (const unit of units) unit.deliver({ type: 'do', what: 'hang' });
  // Allow time for the hang to begin, since a hung actor cannot report it.
  setTimeout(() => printJson({ pids: [...units.map((unit) => unit.view().pid), ...spawned] }), 300);
};

const watched = () => {
  const watchdog = startWatchdog({ clock, log: silentLog, name: 'node-1', hungAfterMs });
  const lag = measureLoopLag(clock);
  const instance = new Instance(doerActor, 'node-1/doer', world, { started: () => {}, exited: () => {} });
  instance.start();
  setTimeout(() => {
    if (scenario === 'watchdog') instance.deliver({ type: 'do', what: 'hang' });
    printJson({ lag: lag.read() });
    lag.close();
    instance.stop();
    watchdog.stop();
  }, 300);
};

const node = async () => {
  const parent = connectToParent(process.env);
  const watchdog = startWatchdog({ clock, log: silentLog, name: 'node-1', hungAfterMs, ...parent.watch });
  const instance = new Instance(doerActor, 'node-1/doer', world, { started: () => {}, exited: () => {} });
  instance.start();
  await watchdog.watching;
  parent.ready();
  instance.deliver({ type: 'do', what: 'hang' });
};

if (scenario === 'node') await node();
else if (scenario === 'watchdog' || scenario === 'stopped') watched();
else await run();
