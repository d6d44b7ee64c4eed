/**
 * Shares a secret, delivers the shares, reshares it and delivers the new shares, while faults occur at chosen protocol
 * steps (messages, store writes and transactions). Users retry failed commands, but perform no repairs.
 */
import type { DeliveryKey } from '../../../client/delivery/index.ts';
import { createClock } from '../../../index.ts';
import { fromUtf8, utf8 } from '../../../protocol/bytes.ts';
import type { Share } from '../../../protocol/delivery/limits.ts';
import { combineShares } from '../../../protocol/delivery/share.ts';
import { errorText, IsochronError } from '../../../protocol/errors.ts';
import { createSeededRandom } from '../../../runtime/world/random.ts';
import { StoreError } from '../../../storage/errors.ts';
import { delay } from '../../../timing/waiting.ts';
import { DeliveryCluster } from './deliveries.ts';

/**
 * With `crash`, the validator dies right after the step. With `lose`, the message is lost or the validator dies before
 * the write.
 */
export const stepEffects = ['crash', 'lose'] as const;
/** The longer outage exceeds both the five-minute confirmation timeout and a client's retries. */
export const outagesMs = [2_000, 330_000] as const;

export interface StepFault {
  /** The zero-based index of the step at which the fault occurs. */
  readonly step: number;
  readonly effect: (typeof stepEffects)[number];
  readonly outageMs: number;
}

/** Time after the last outage within which all new holders must have confirmed their shares. */
const recoveryMs = 120_000;
const retryMs = 5_000;
const secret = 'the secret';
const oldHolders = ['alice', 'bob', 'carol'];
const newHolders = ['alice', 'dave'];
const realClock = createClock();

class FaultInjector {
  readonly steps: string[] = [];
  /** The time at which the last outage ends, on the cluster's clock. */
  healedMs: number;
  readonly #site: DeliveryCluster;
  readonly #faults: readonly StepFault[];
  #crashes = 0;
  #losesUntilMs = 0;

  constructor(site: DeliveryCluster, faults: readonly StepFault[]) {
    this.#site = site;
    this.#faults = faults;
    const { cluster } = site;
    this.healedMs = cluster.clock.elapsed();
    cluster.onStep(({ name }) => /^(write:)?delivery\./.test(name) && this.#onStep(name));
    this.#interceptTransactions();
  }

  #next(name: string): StepFault | undefined {
    const stepIndex = this.steps.push(name) - 1;
    const fault = this.#faults.find(({ step }) => step === stepIndex);
    if (fault) this.healedMs = Math.max(this.healedMs, this.#site.cluster.clock.elapsed() + fault.outageMs);
    return fault;
  }

  #onStep(name: string): boolean {
    const nowMs = this.#site.cluster.clock.elapsed();
    if (nowMs < this.#losesUntilMs) return true;
    const fault = this.#next(name);
    if (fault === undefined) return false;
    const isMessage = !name.startsWith('write:');
    if (fault.effect === 'crash' || !isMessage) this.#crash(fault);
    else this.#losesUntilMs = nowMs + fault.outageMs;
    return fault.effect === 'lose';
  }

  #crash({ effect, outageMs }: StepFault, isTransaction = false): void {
    const { cluster, server } = this.#site;
    if (!cluster.isRunning(server.name)) return;
    this.#crashes++;
    cluster.crash(server.name, isTransaction || effect === 'crash' ? 'keep' : 'lose');
    cluster.clock.after(outageMs, () => cluster.start(server.name));
  }

  /** Injects faults into transactions. Throwing rolls a transaction back, as the death of the process would. */
  #interceptTransactions(): void {
    const tables = this.#site.tablesOf(this.#site.server.name);
    const write = tables.write.bind(tables);
    const killed = () => new StoreError('STORE_CLOSED', 'delivery', 'the validator was killed');
    tables.write = (run) => {
      const crashes = this.#crashes;
      return write(() => {
        if (this.#crashes !== crashes) throw killed();
        const result = run();
        const fault = this.#next('transaction');
        if (fault !== undefined) this.#crash(fault, true);
        if (fault?.effect === 'lose') throw killed();
        return result;
      });
    };
  }
}

class Users {
  /** The current operation and its last error. */
  activity = '';
  readonly #site: DeliveryCluster;
  readonly #keys: ReadonlyMap<string, DeliveryKey>;

  constructor(site: DeliveryCluster, keys: ReadonlyMap<string, DeliveryKey>) {
    this.#site = site;
    this.#keys = keys;
  }

  /** Runs the whole workflow, and returns the secret reconstructed from the new shares. */
  async shareAndReshare(): Promise<string> {
    const dealer = this.#site.dealer();
    const { backupId } = await this.#repeat('share', () => dealer.share(utf8(secret), 2, oldHolders));
    const oldShares = new Map<string, Share>();
    for (const name of oldHolders.slice(0, 2)) oldShares.set(name, await this.#receive(name, backupId));
    await this.#repeat('reshare', () => dealer.reshare(backupId, 2, newHolders));
    for (const [name, share] of oldShares) await this.#contribute(name, share);
    const { next_backup_id: nextId } = await this.#repeat('look', () => this.#progress(backupId));
    if (nextId === undefined) throw new Error('all parts were taken, but there are no new shares');
    const shares: Share[] = [];
    for (const name of newHolders) shares.push(await this.#receive(name, nextId));
    const { state } = await this.#repeat('look', () => this.#progress(backupId));
    if (state !== 'replaced') throw new Error(`all new shares are confirmed, but the resharing is ${state}`);
    return fromUtf8(await combineShares(shares));
  }

  async #receive(name: string, backupId: string): Promise<Share> {
    const client = this.#site.client(this.#keys.get(name)!);
    let saved: Share | undefined;
    await this.#repeat(`${name} receives`, async () => {
      if (saved !== undefined) return client.prove(saved);
      return client.receive(backupId, (share) => (saved = share));
    });
    return saved!;
  }

  #contribute(name: string, share: Share): Promise<void> {
    const client = this.#site.client(this.#keys.get(name)!);
    let isRepeated = false;
    return this.#repeat(`${name} contributes`, async () => {
      if (isRepeated && (await this.#progress(share.backupId)).taken?.includes(name)) return;
      isRepeated = true;
      await client.contribute(share, () => true);
    });
  }

  async #progress(backup_id: string) {
    const { cluster, server } = this.#site;
    const reply = await cluster.ask(server.name, 'delivery.reshare', { backup_id });
    return reply as { state: string; taken?: string[]; next_backup_id?: string };
  }

  async #repeat<T>(description: string, command: () => Promise<T>): Promise<T> {
    this.activity = description;
    for (;;) {
      try {
        return await command();
      } catch (error) {
        if (!(error instanceof IsochronError)) throw error;
        this.activity = `${description}: ${errorText(error)}`;
        await delay(this.#site.cluster.clock, retryMs);
      }
    }
  }
}

/**
 * Runs the workflow with faults, and returns the names of its steps.
 * @throws Error if the secret is not reconstructed within `recoveryMs` after the last outage
 */
export const playDeliveries = async (faults: readonly StepFault[]): Promise<readonly string[]> => {
  const site = await DeliveryCluster.start();
  const { clock } = site.cluster;
  const keys = new Map([...new Set([...oldHolders, ...newHolders])].map((name) => [name, site.keyOf(name)]));
  for (const key of keys.values()) await site.register(key, { approval: await site.approval(key) });
  const injector = new FaultInjector(site, faults);
  const users = new Users(site, keys);
  let outcome: string | undefined;
  void users
    .shareAndReshare()
    .catch(errorText)
    .then((text) => (outcome = text));
  while (outcome === undefined && clock.elapsed() < injector.healedMs + recoveryMs) {
    await clock.advance(clock.elapsed() < injector.healedMs - retryMs ? retryMs : 100);
    // A restarted validator imports its delivery code, which takes real time.
    await delay(realClock, 0);
  }
  if (outcome === secret && site.cluster.failures.length === 0) return injector.steps;
  const injected = faults.map((fault) => `${JSON.stringify(fault)} at ${injector.steps[fault.step]}`);
  throw new Error(
    `${outcome ?? `stalled at '${users.activity}'`} ${site.cluster.failures} after ${injected.join(', ')}`,
  );
};

/** Generates two to four faults from a seed. */
export const drawStepFaults = (seed: number, steps: number): readonly StepFault[] => {
  const random = createSeededRandom(seed);
  const randomBelow = (count: number): number => Math.floor(random.fraction() * count);
  return Array.from({ length: 2 + randomBelow(3) }, () => ({
    step: randomBelow(steps),
    effect: stepEffects[randomBelow(2)]!,
    outageMs: outagesMs[randomBelow(4) === 0 ? 1 : 0],
  }));
};
