/** The clients of the three-server bank test. They know what every actor must hold, and time each operation. */
import { type ChildProcess, fork } from 'node:child_process';
import { fileURLToPath } from 'node:url';
import { isDeepStrictEqual } from 'node:util';
import { createClock, delay, type KeyedActorSummary } from '../../../index.ts';
import { createSeededRandom } from '../../../runtime/world/random.ts';

/** The number of events and the sum of their ids, by event type. */
export type Totals = Record<string, readonly [count: number, sum: number]>;

interface Message {
  readonly number?: number;
  readonly result?: unknown;
  readonly error?: string;
  readonly logged?: string;
  readonly fields?: object;
}

const clock = createClock();
const program = fileURLToPath(new URL('bankProgram.mjs', import.meta.url));
const keys = Array.from({ length: 100 }, (_, index) => `a${index}`);
const auditor = 'auditor';
/** A voucher is checkpointed before it is deleted. */
const voucherLifetimeMs = 12_000;
const largeVoucherBytes = 100_000;
const retryMs = 250;
/** The trace lists the operations that take longer than this. */
const slowMs = 5_000;
/** Like a connection pool, this limits the operations in progress, so that retries cannot overload a small machine. */
const pendingMax = 200;

export const print = (line: string): void => void process.stdout.write(`${line}\n`);

export const trace = (source: string, message: string): void => {
  if (process.env.BANK_TRACE) print(`${(clock.elapsed() / 1_000).toFixed(1)} ${source} ${message}`);
};

export class BankApp {
  readonly name: string;
  /** The fields of the last warning or error of each kind. */
  readonly logged = new Map<string, object | undefined>();
  readonly started: Promise<unknown>;
  readonly #child: ChildProcess;
  readonly #waiting = new Map<number, { resolve(result: unknown): void; reject(error: Error): void }>();
  #count = 0;

  constructor(name: string, url: string) {
    this.name = name;
    this.started = this.#expect();
    this.#child = fork(program, [name, url], { execArgv: ['--expose-gc'] });
    this.#child.on('message', ({ number = -1, result, error, logged, fields }: Message) => {
      if (logged !== undefined) this.logged.set(logged, fields);
      else if (error === undefined) this.#waiting.get(number)?.resolve(result);
      else this.#waiting.get(number)?.reject(new Error(error));
      this.#waiting.delete(number);
      if (logged !== undefined || error !== undefined) trace(name, error ?? `${logged} ${JSON.stringify(fields)}`);
    });
    this.#child.on('exit', () => {
      for (const call of this.#waiting.values()) call.reject(new Error(`${name} has exited`));
    });
  }

  call<T>(call: string, ...args: readonly unknown[]): Promise<T> {
    this.#child.send({ number: this.#count, call, args });
    return this.#expect() as Promise<T>;
  }

  kill(): void {
    this.#child.kill('SIGKILL');
  }

  #expect(): Promise<unknown> {
    return new Promise((resolve, reject) => this.#waiting.set(this.#count++, { resolve, reject }));
  }
}

/** One fault and the calm period after it. */
export interface Phase {
  readonly name: string;
  /** The longest wait of an operation that succeeded in this phase, by its kind. */
  readonly longestMs: Record<string, number>;
}

export class BankLoad {
  readonly violations: string[] = [];
  readonly phases: Phase[] = [{ name: 'no fault', longestMs: {} }];
  pending = 0;
  acknowledged = 0;
  deleted = 0;
  readonly #apps: readonly BankApp[];
  readonly #random = createSeededRandom(1);
  readonly #expected = new Map<string, Totals>();
  /** The vouchers whose `pad` request had no outcome, so that it may still be handled after their deletion. */
  readonly #unconfirmedPads = new Set<string>();
  #lastId = 0;
  #isClosed = false;

  constructor(apps: readonly BankApp[]) {
    this.#apps = apps;
  }

  get phase(): Phase {
    return this.phases.at(-1) as Phase;
  }

  /** Starts one random operation. */
  act(): void {
    if (this.pending >= pendingMax) return;
    const dice = this.#random.fraction();
    const id = ++this.#lastId;
    const key = this.#pick(keys);
    if (dice < 0.35) void this.#request(key, { type: 'deposit', id });
    else if (dice < 0.6) void this.#request(key, { type: 'transfer', id, to: this.#pick(keys) });
    else if (dice < 0.7) void this.#request(key, { type: 'remind', id, inMs: 10_000 * this.#random.fraction() });
    else if (dice < 0.75) void this.#runJob(id);
    else if (dice < 0.8) void this.#awaitAudit();
    else if (dice < 0.81) void this.#list();
    else if (dice < 0.84) void this.#issueAndDelete(`v${id}`, dice < 0.812 ? 'forget' : 'redeem');
    else void this.#read(key, dice < 0.9 ? 'peek' : 'snapshot');
  }

  close(): void {
    this.#isClosed = true;
  }

  /** Compares the stored records with what was acknowledged. It activates no actor, which would hide a lost timer. */
  async differences(): Promise<readonly string[]> {
    const compare = async ([key, expected]: [string, Totals]): Promise<readonly string[]> => {
      const stored = await this.#pick(this.#apps).call(key === auditor ? 'audit' : 'peek', key);
      const isSame = isDeepStrictEqual(stored, expected);
      return isSame ? [] : [`${key} has ${JSON.stringify(stored)} instead of ${JSON.stringify(expected)}`];
    };
    return [...(await this.#findRevived()), ...(await Promise.all([...this.#expected].map(compare))).flat()];
  }

  /**
   * Every voucher's `issue` is confirmed before its deletion. A late `pad` rightly starts a new actor, which differs
   * from a revived one in that it was never issued. Each process has its own key index, so all of them are queried.
   */
  async #findRevived(): Promise<readonly string[]> {
    const findIn = async (app: BankApp): Promise<readonly string[]> =>
      (await app.call<readonly KeyedActorSummary[]>('vouchers'))
        .filter(({ key, fields }) => !(this.#unconfirmedPads.has(key) && fields.isIssued === false))
        .map((voucher) => `${app.name} lists the deleted voucher ${JSON.stringify(voucher)}`);
    return (await Promise.all(this.#apps.map(findIn))).flat();
  }

  /** Issues and pads vouchers until the store refuses a request, and then deletes them all. */
  async fillAndEmpty(): Promise<void> {
    const issued: string[] = [];
    const unconfirmedIssues = new Map<string, BankApp>();
    const fill = async (app: BankApp): Promise<string> => {
      for (;;) {
        const key = `v${++this.#lastId}`;
        if ((await app.call('voucher', key, { type: 'issue' })) !== 'handled') {
          unconfirmedIssues.set(key, app);
          return `issue ${key}`;
        }
        issued.push(key);
        if ((await app.call('voucher', key, { type: 'pad', bytes: largeVoucherBytes })) !== 'handled') {
          this.#unconfirmedPads.add(key);
          return `pad ${key}`;
        }
      }
    };
    const unconfirmed = await Promise.all(this.#apps.map(fill));
    print(`The store was full after ${issued.length} large vouchers. These requests are unconfirmed: ${unconfirmed}`);
    await Promise.all(issued.map((key) => this.#delete(key, 'forget')));
    for (const [key, app] of unconfirmedIssues) void this.#issueAndDelete(key, 'forget', app);
  }

  /** @param sender the process that has already tried to issue it. Only its own retry supersedes that attempt. */
  async #issueAndDelete(key: string, ending: 'forget' | 'redeem', sender?: BankApp): Promise<void> {
    this.pending++;
    await this.#timed(
      'keyed',
      async (app) => (await app.call('voucher', key, { type: 'issue' })) === 'handled',
      sender,
    );
    await delay(clock, voucherLifetimeMs);
    await this.#delete(key, ending);
    this.pending--;
  }

  /** A redeemed voucher expires. */
  async #delete(key: string, method: 'forget' | 'redeem'): Promise<void> {
    await this.#timed('deletion', async (app) =>
      method === 'forget'
        ? app.call('forget', key).then(() => true)
        : (await app.call('voucher', key, { type: method })) === 'handled',
    );
    trace('load', `${method} of ${key} succeeded`);
    this.deleted++;
  }

  #pick<T>(choices: readonly T[]): T {
    return choices[Math.floor(this.#random.fraction() * choices.length)] as T;
  }

  #countOf(key: string, type: string): number {
    return this.#expected.get(key)?.[type]?.[0] ?? 0;
  }

  #recordExpected(key: string, type: string, id: number): void {
    const totals = this.#expected.get(key) ?? {};
    const [count, sum] = totals[type] ?? [0, 0];
    this.#expected.set(key, { ...totals, [type]: [count + 1, sum + id] });
  }

  /**
   * Repeats an operation until it returns true. Every attempt uses the same process, so that the test detects a stuck
   * process.
   */
  async #timed(kind: string, attempt: (app: BankApp) => Promise<boolean>, app = this.#pick(this.#apps)): Promise<void> {
    const startMs = clock.elapsed();
    this.pending++;
    while (!this.#isClosed && !(await attempt(app).catch(() => false))) await delay(clock, retryMs);
    this.pending--;
    if (clock.elapsed() - startMs > slowMs) trace(app.name, `SLOW ${kind} since ${(startMs / 1_000).toFixed(1)}`);
    const { longestMs } = this.phase;
    longestMs[kind] = Math.max(longestMs[kind] ?? 0, clock.elapsed() - startMs);
  }

  #request(key: string, event: { type: string; id: number; to?: string; inMs?: number }): Promise<void> {
    const { type, id, to } = event;
    return this.#timed('keyed', async (app) => {
      const { outcome, reason } = await app.call<{ outcome: string; reason?: string }>('request', key, event);
      if (outcome !== 'handled') trace(app.name, `${key} ${outcome} ${reason}`);
      if (outcome === 'unknown') return false;
      if (outcome !== 'handled') this.violations.push(`${type} ${id} was ${outcome} (${reason})`);
      this.acknowledged++;
      this.#recordExpected(key, type, id);
      if (type === 'remind') this.#recordExpected(key, 'ring', id);
      if (to !== undefined) this.#recordExpected(to, 'credit', id);
      if (to !== undefined) this.#recordExpected(auditor, 'audit', id);
      return true;
    });
  }

  async #runJob(id: number): Promise<void> {
    const results = new Set<string>();
    const run = async (app: BankApp): Promise<boolean> => results.add(await app.call('job', id)).size > 0;
    await this.#timed('job', run);
    await this.#timed('job', run);
    if (results.size > 1) this.violations.push(`the job ${id} has several results: ${[...results]}`);
  }

  /** Measures how long the singleton takes to handle as many audits as there are acknowledged transfers now. */
  #awaitAudit(): Promise<void> {
    const required = this.#countOf(auditor, 'audit');
    return this.#timed('singleton', async (app) => ((await app.call<Totals>('audit')).audit?.[0] ?? 0) >= required);
  }

  #read(key: string, method: string): Promise<void> {
    const required = this.#countOf(key, 'deposit');
    return this.#timed('read', async (app) => {
      const deposits = (await app.call<Totals>(method, key)).deposit?.[0] ?? 0;
      if (deposits < required)
        this.violations.push(`${this.phase.name}: ${method} showed ${deposits} of ${required} deposits`);
      return true;
    });
  }

  #list(): Promise<void> {
    const required = keys.filter((key) => this.#countOf(key, 'deposit') > 0);
    return this.#timed('listing', async (app) => {
      const listed = await app.call<readonly string[]>('keys');
      const missing = required.filter((key) => !listed.includes(key));
      if (missing.length > 0) this.violations.push(`${this.phase.name}: keys omitted ${missing}`);
      return true;
    });
  }
}
