/** A simulated cluster with every optional actor enabled, and the controls that the crash situations use. */

import { defineSampler } from '../../../../actors/radio/sampler.ts';
import { signer } from '../../../../actors/tokens/signer.ts';
import type { NodeActorWorld } from '../../../../actors/world.ts';
import { toHex } from '../../../../protocol/bytes.ts';
import type { Verb } from '../../../../protocol/verbs.ts';
import type { NodeClock } from '../../../../runtime/clock/virtualClock.ts';
import { anyDefinition } from '../../../../runtime/core/definition/define.ts';
import {
  invariants,
  type ScenarioInput,
  SimulatedCluster,
  type SimulationOptions,
} from '../../../../simulation/index.ts';
import { livenessInvariants } from '../../../../simulation/invariants/liveness.ts';
import { Faults } from '../../../../simulation/run.ts';
import { endOf, faultSchema } from '../../../../simulation/scenario.ts';
import { Watch } from '../../../../simulation/watch.ts';
import { NodeTables } from '../../../../storage/sqlite/tables.ts';
import { TestRadio } from '../../hardware/radio.ts';
import { ask } from '../tokens.ts';

export const follower = 'validator-1';
export const leader = 'validator-2';
export const device = 'device-1';

const signerWithShareIf = (isReadable: () => boolean) =>
  anyDefinition({
    ...signer,
    effects: (world) => {
      const { identity } = world as NodeActorWorld;
      const groupShare = () => (isReadable() ? identity.groupShare() : undefined);
      const faultyIdentity = { ...identity, groupShare };
      return signer.effects!({ ...world, identity: faultyIdentity });
    },
  });

export class Stage {
  readonly cluster: SimulatedCluster;
  readonly watch: Watch;
  /** The leader's radio, if its source is `test:`. */
  readonly radio: TestRadio;
  /** Whether the situation has been set up. Actors are crashed only after that. */
  isArmed = false;
  /** Whether signers can read their key shares. */
  isShareReadable = true;
  /** Called when a node starts, and for every running node when the stage is armed. */
  onNode: (node: string) => void = () => {};

  private constructor(cluster: SimulatedCluster) {
    this.cluster = cluster;
    this.radio = new TestRadio(() => cluster.clockOf(leader) as NodeClock, toHex(cluster.member(device).mac));
    this.watch = new Watch(cluster, {
      watched: [...invariants, ...livenessInvariants],
      onEntry: ({ type, node }) => {
        if (type === 'started' && this.isArmed) this.onNode(node);
      },
    });
  }

  static async create(options: Partial<SimulationOptions> = {}): Promise<Stage> {
    // Loading a module takes real time, which would make the first run differ from the later ones.
    await import('../../../../actors/delivery/service.ts');
    const sampler = anyDefinition(defineSampler(() => stage.radio.open()));
    const faultySigner = signerWithShareIf(() => stage.isShareReadable);
    const cluster: SimulatedCluster = await SimulatedCluster.create({
      seed: 1,
      preset: 'lab',
      ledger: true,
      network: { loss: 0, delayMs: 5, jitterMs: 0, duplication: 0 },
      replace: (definition) => [sampler, faultySigner].find(({ name }) => name === definition.name) ?? definition,
      openTables: () => new NodeTables(() => ':memory:', cluster.clock).open,
      ...options,
    });
    const stage: Stage = new Stage(cluster);
    return stage;
  }

  /** Starts the nodes, and waits for a leader and the first block. */
  async boot(): Promise<void> {
    this.watch.startAll();
    await this.wait(7_000);
  }

  arm(): void {
    this.isArmed = true;
    for (const node of this.cluster.nodes) if (this.cluster.isRunning(node)) this.onNode(node);
  }

  async wait(ms: number): Promise<void> {
    await this.cluster.clock.advance(ms);
  }

  /** Applies faults whose times count from now, and waits until the last one has ended. */
  play(...input: NonNullable<ScenarioInput['faults']>): Promise<void> {
    const nowMs = this.watch.trace.nowMs();
    const faults = input.map((fault) => faultSchema.parse({ ...fault, atMs: nowMs + fault.atMs }));
    return new Faults(this.cluster, this.watch, { faults }).play(Math.max(...faults.map(endOf)), nowMs);
  }

  /** Breaks the link between two nodes until the returned function is called, and tells the invariants about it. */
  breakLink(from: string, to: string): () => void {
    const { trace } = this.watch;
    const fault = faultSchema.parse({ type: 'brokenLink', between: [from, to], atMs: trace.nowMs(), forMs: 60_000 });
    const heal = this.cluster.network.partition([from], [to]);
    trace.fault(fault, 'begins');
    return () => {
      heal();
      trace.fault(fault, 'ends');
    };
  }

  ask<Reply>(node: string, method: Verb, payload: object = {}): Promise<Reply> {
    return ask<Reply>(this.cluster, node, method, payload);
  }

  /** Sends an operator's event to an actor. */
  async send(node: string, actor: string, type: string): Promise<void> {
    await this.ask(node, 'actor.send', { id: `${node}/${actor}`, event: { type } });
  }
}
