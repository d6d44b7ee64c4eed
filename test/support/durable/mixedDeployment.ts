/** A rolling deployment of `journalService.mjs` between a released version and this one, with requests as its load. */
import { join } from 'node:path';
import { expect, onTestFinished } from 'vitest';
import { buildRelease } from '../release.ts';
import { root as current } from '../repository.ts';
import { startJetStream } from '../servers/jetStreamServer.ts';
import { temporaryDirectory } from '../temporary.ts';
import { until } from '../until.ts';
import { startService } from './journalServices.ts';

const callerCount = 4;
const requestsPerStep = 60;

type Service = Awaited<ReturnType<typeof startService>>;

export class MixedDeployment {
  readonly #released: string;
  readonly #url: string;
  readonly #runsDirectory: string | undefined;
  /** The running processes, oldest first. */
  readonly #services: Service[] = [];
  readonly #journalledIds: string[] = [];
  #requestCount = 0;
  #callCount = 0;

  private constructor(released: string, url: string, runsDirectory: string | undefined) {
    this.#released = released;
    this.#url = url;
    this.#runsDirectory = runsDirectory;
  }

  /** Starts two processes of a release. With a `runsDirectory`, the application also has shipments. */
  static async start(commit: string, runsDirectory?: string): Promise<MixedDeployment> {
    const released = join(buildRelease(commit), '../../..');
    const server = await startJetStream(temporaryDirectory());
    onTestFinished(() => server.down());
    const deployment = new MixedDeployment(released, server.url, runsDirectory);
    for (const name of ['a', 'b']) await deployment.#add(released, name);
    return deployment;
  }

  /**
   * Upgrades both processes and rolls both back, first with graceful stops and then with kills. `beforeSignal` runs
   * before a process gets its signal, and the function that it returns runs directly afterwards.
   */
  async replaceProcesses(beforeSignal?: (name: string, signal: string) => Promise<() => void>): Promise<void> {
    for (const signal of ['SIGTERM', 'SIGKILL'] as const)
      for (const [index, root] of [current, current, this.#released, this.#released].entries()) {
        await this.#add(root, `${signal.toLowerCase()}-${index}`);
        await this.#runLoad();
        const oldest = this.#services[0] as Service;
        const afterSignal = await beforeSignal?.(oldest.name, signal);
        const load = this.#runLoad();
        this.#services.shift();
        oldest.child.kill(signal);
        afterSignal?.();
        await Promise.all([load, oldest.exited]);
      }
  }

  async ship(id: string): Promise<void> {
    await this.#callUntil('handled', 'ship', id);
    this.#journalledIds.push(id);
  }

  /** Waits until both journals list every item and shipment exactly once. */
  async expectCompleteJournals(): Promise<void> {
    const ids = this.#journalledIds.toSorted();
    await expect.poll(() => this.#services[0]?.call('journals')).toEqual([ids, ids]);
  }

  async #add(root: string, name: string): Promise<void> {
    this.#services.push(await startService(root, name, this.#url, this.#runsDirectory));
  }

  /** Calls the processes in turn, because one may be unable to reach the actor's owner. */
  async #callUntil(expected: string, method: string, ...args: unknown[]): Promise<void> {
    await until(`the outcome '${expected}' of ${method} ${JSON.stringify(args)}`, async () => {
      const service = this.#services[this.#callCount++ % this.#services.length];
      expect(await service?.call(method, ...args)).toBe(expected);
      return true;
    });
  }

  async #runLoad(): Promise<void> {
    await Promise.all(Array.from({ length: callerCount }, () => this.#sendRequests()));
  }

  async #sendRequests(): Promise<void> {
    for (let count = 0; count < requestsPerStep / callerCount; count++) {
      const number = this.#requestCount++;
      const event = { type: number % 13 === 0 ? 'crash' : 'add', id: `item-${number}` };
      const expected = event.type === 'add' ? 'handled' : 'failed';
      // The second call is a retry, which must have the same outcome and no effect.
      for (let call = 0; call < 2; call++) await this.#callUntil(expected, 'request', `${number % 40}`, event);
      if (event.type === 'add') this.#journalledIds.push(event.id);
    }
  }
}
