/**
 * A differential property: graceful restarts, rolling deployments and scaling change nothing but timing. A generated
 * application runs with and without them, and its final states and the counts of its side effects must be equal.
 */
import { inspect, isDeepStrictEqual } from 'node:util';
import type { ActorSystem } from '../../../../../index.ts';
import { createSeededRandom } from '../../../../../runtime/world/random.ts';
import { openApplicationStore } from '../../../../../storage/sqlite/store.ts';
import type { Store } from '../../../../../storage/store.ts';
import { createDeployment, storageKinds } from '../../deployment.ts';
import { tinyBudgetOf } from '../budgets.ts';
import { Application, type Choose, generateSteps } from './application.ts';
import { connection } from './bystanders.ts';

const orderKeys = Array.from({ length: 5 }, (_, index) => `order-${index}`);
const localChanges = [
  'restart',
  'restart a pool',
  'restart the orders',
  'restart the group',
  'restart the group',
] as const;
const sharedChanges = [...localChanges, 'roll', 'roll', 'scale up', 'scale down'] as const;
const splitChanges = ['restart without workers', 'restart without workers', 'roll'] as const;
const finishWithinMs = 300_000;
const checkIntervalMs = 5_000;

const createChooser = (seed: number): Choose => {
  const random = createSeededRandom(seed);
  return (limit) => Math.floor(random.fraction() * limit);
};

type Deployment = ReturnType<typeof createDeployment>;
type Process = Awaited<ReturnType<Deployment['start']>>;

class Run {
  readonly #choose: Choose;
  readonly #changes: readonly (typeof sharedChanges | typeof splitChanges)[number][];
  readonly #deployment: Deployment;
  readonly #application: Application;
  readonly #trace: (line: string) => void;
  /** The processes of a run on SQLite follow each other, so they can share one database in memory. */
  readonly #store: Store | undefined;
  readonly #processes: Process[] = [];
  readonly #residentBytesMax: number | undefined;
  #startCount = 0;

  constructor(seed: number, onTrace?: (line: string) => void) {
    const kind = storageKinds[seed % storageKinds.length];
    this.#choose = createChooser(seed);
    this.#residentBytesMax = tinyBudgetOf(seed);
    const brokerChanges = seed % 5 === 0 ? splitChanges : sharedChanges;
    this.#changes = kind === 'a broker' ? brokerChanges : localChanges;
    this.#deployment = createDeployment(kind);
    this.#store = kind === 'a broker' ? undefined : openApplicationStore(':memory:');
    this.#trace = (line) => onTrace?.(`${Math.round(this.#deployment.clock.elapsed())} ${line}`);
    this.#application = new Application(this.#choose, this.#trace);
  }

  get #system(): ActorSystem {
    return (this.#processes.at(-1) as Process).system;
  }

  async play(changeCount: number): Promise<Readonly<Record<string, unknown>>> {
    const { clock, settle } = this.#deployment;
    const { order, auditor, effects } = this.#application;
    await this.#start();
    const refs = () => [...orderKeys.map((key) => this.#system.actor(order, key)), this.#system.actor(auditor)];
    await settle(
      Promise.all(
        refs().map((ref, index) =>
          ref.send({ type: 'begin', steps: generateSteps(this.#choose, `${index}`, this.#changes === splitChanges) }),
        ),
      ),
    );
    for (let count = 0; count < changeCount; count++) {
      await clock.advance(this.#choose(3_000));
      await this.#change();
    }
    const readStates = () => settle(Promise.all(refs().map((ref) => ref.snapshot())));
    let isFinished = false;
    for (let waitedMs = 0; !isFinished && waitedMs < finishWithinMs; waitedMs += checkIntervalMs) {
      isFinished = (await readStates()).every(({ value }) => value === 'finished');
      await clock.advance(checkIntervalMs);
      isFinished &&= !Object.values(await this.#readJobs()).includes('working');
    }
    await clock.advance(checkIntervalMs);
    const states = (await readStates()).map(({ value, context }, index) => [`actor ${index}`, { value, ...context }]);
    const outcome = { isFinished, ...Object.fromEntries(states), ...(await this.#readJobs()), ...effects };
    for (const process of this.#processes) process.kill();
    this.#store?.close();
    return outcome;
  }

  async #readJobs(): Promise<Readonly<Record<string, unknown>>> {
    const { ship, mail, payment } = this.#application;
    const pages = await this.#deployment.settle(
      Promise.all([ship, mail, payment].map((job) => this.#system.keys(job))),
    );
    const actors = pages.flatMap((page) => page.actors);
    // `fromJob` gives its jobs random ids, so they are compared by their order.
    const invoked = actors.filter(({ key }) => !key.includes('-')).map(({ value }) => value);
    return Object.fromEntries([
      ...actors.filter(({ key }) => key.includes('-')).map(({ key, value }) => [`job ${key}`, value]),
      ...invoked.toSorted().map((value, index) => [`invoked job ${index}`, value]),
    ]);
  }

  async #start(hasWorkers = true): Promise<void> {
    const name = `process-${++this.#startCount}`;
    const onLog = (line: object): void => this.#trace(`${name} ${JSON.stringify(line)}`);
    this.#processes.push(
      await this.#deployment.start(this.#application.createChildren(this.#choose, hasWorkers), {
        name,
        onLog,
        store: this.#store,
        residentBytesMax: this.#residentBytesMax,
      }),
    );
  }

  /** Stops the oldest processes, all at once. */
  async #stop(count: number): Promise<void> {
    const stop = ({ system, kill }: Process) => system.stop().then(kill);
    await this.#deployment.settle(Promise.all(this.#processes.splice(0, count).map(stop)));
  }

  async #restartGroup(): Promise<void> {
    const system = this.#system;
    const isUp = ({ status, children }: ReturnType<ActorSystem['tree']>): boolean =>
      status === 'running' && children.every(isUp);
    await system.actor(connection).send({ type: 'lose' });
    for (let waitedMs = 0; waitedMs === 0 || (!isUp(system.tree()) && waitedMs < finishWithinMs); waitedMs += 100)
      await this.#deployment.clock.advance(100);
  }

  async #change(): Promise<void> {
    const { clock, settle } = this.#deployment;
    const change = this.#changes[this.#choose(this.#changes.length)];
    this.#trace(`${change}`);
    if (change === 'restart') {
      await this.#stop(this.#processes.length);
      await clock.advance(this.#choose(5_000));
      await this.#start();
    } else if (change === 'restart without workers') {
      await this.#start(false);
      await this.#stop(this.#processes.length - 1);
      await clock.advance(this.#choose(5_000));
      await this.#stop(1);
      await this.#start();
    } else if (change === 'restart the group') await this.#restartGroup();
    else if (change === 'restart a pool' || change === 'restart the orders') {
      const child = change === 'restart a pool' ? 'ship' : 'order';
      await settle(this.#system.terminateChild(child));
      await clock.advance(this.#choose(2_000));
      await settle(this.#system.restartChild(child));
    } else {
      if (change !== 'scale down') await this.#start();
      await clock.advance(this.#choose(1_500));
      if (change !== 'scale up' && this.#processes.length > 1) await this.#stop(1);
    }
  }
}

/** Returns the differences that deployments have made. */
export const simulateDeployments = async (
  seed: number,
  onTrace?: (line: string) => void,
): Promise<readonly string[]> => {
  const expected = await new Run(seed).play(0);
  if (expected.isFinished !== true) return ['the application does not finish even without deployments'];
  const actual = await new Run(seed, onTrace).play(5);
  return Object.keys({ ...expected, ...actual })
    .filter((name) => !isDeepStrictEqual(expected[name], actual[name]))
    .map((name) => `${name}: ${inspect(actual[name])} instead of ${inspect(expected[name])}`);
};
