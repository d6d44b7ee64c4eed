/** A simulated field site, and what its users can observe: whether a device gets tokens, and how they are judged. */
import { clockFact, clusterNow, currentKeysFact, leaderFact } from '../../../actors/facts.ts';
import { keyring } from '../../../actors/identity/keyring.ts';
import { fromBase64, toHex } from '../../../protocol/bytes.ts';
import { SimulatedCluster, type SimulationOptions } from '../../../simulation/index.ts';
import { localApiOf } from '../../../simulation/invariants/keys.ts';

export const hourMs = 3_600_000;
export const dayMs = 24 * hourMs;

export class Site {
  readonly cluster: SimulatedCluster;

  private constructor(cluster: SimulatedCluster) {
    this.cluster = cluster;
  }

  /** Starts two validators and one device with the `lab` preset, and waits until the device is served. */
  static async start(options: Partial<SimulationOptions> = {}): Promise<Site> {
    const site = new Site(await SimulatedCluster.create({ seed: 1, preset: 'lab', threshold: 1, ...options }));
    site.cluster.startAll();
    await site.advance(6_000);
    return site;
  }

  get validators(): readonly string[] {
    return this.cluster.nodes.filter((node) => node.startsWith('validator'));
  }

  advance(ms: number): Promise<void> {
    return this.cluster.clock.advance(ms);
  }

  /** Advances the clock until a promise has settled. */
  async settle<T>(promise: Promise<T>): Promise<T> {
    let isSettled = false;
    const outcome = promise.finally(() => {
      isSettled = true;
    });
    outcome.catch(() => undefined);
    while (!isSettled) await this.advance(10);
    return outcome;
  }

  /** Cuts the power of nodes that have no clock battery. */
  cutPower(...nodes: readonly string[]): void {
    for (const node of nodes) {
      this.cluster.crash(node);
      this.cluster.removeClockBattery(node);
    }
  }

  boot(...nodes: readonly string[]): void {
    for (const node of nodes) this.cluster.start(node);
  }

  /** Returns the validators that consider themselves the leader. */
  leaders(): readonly string[] {
    const { cluster } = this;
    return this.validators.filter((node) => cluster.isRunning(node) && cluster.facts(node).get(leaderFact)?.self);
  }

  /** Returns how far a node's cluster time is ahead of the real time. */
  aheadMs(node: string): number {
    return clusterNow(this.cluster.world(node)) - this.cluster.clock.now();
  }

  term(node: string): number | undefined {
    return this.cluster.facts(node).get(clockFact)?.term;
  }

  /** Requests a token for the keys that the device publishes to its application. */
  async token(device = 'device-1'): Promise<Uint8Array> {
    const { cluster } = this;
    const published = cluster.facts(device).get(currentKeysFact);
    if (!published?.home) throw new Error(`${device} has no keys`);
    const keys = keyring
      .of(cluster.world(device))
      .findReceivedKeys(published.epoch, toHex(cluster.member(device).mac), cluster.member(published.home).mac);
    if (keys === undefined) throw new Error(`${device} lacks the keys that it publishes`);
    const request = { epoch: keys.epoch, pseudonym: toHex(keys.pseudonym), sessionKey: toHex(keys.sessionKey) };
    return fromBase64((await this.settle(localApiOf(cluster, device).issue_mat_token(request))).token);
  }

  /** Returns how a validator judges a new token of the device. */
  async newTokenVerdict(validator = 'validator-1'): Promise<string> {
    return this.cluster.judge(validator, await this.token());
  }

  /** Returns every verdict that the running validators give on a token during a period. */
  async verdicts(token: Uint8Array, forMs: number): Promise<readonly string[]> {
    const verdicts = new Set<string>();
    for (let elapsedMs = 0; elapsedMs < forMs; elapsedMs += 100) {
      await this.advance(100);
      for (const node of this.validators)
        if (this.cluster.isRunning(node)) verdicts.add(this.cluster.judge(node, token));
    }
    return [...verdicts];
  }
}
