/**
 * A node's World without running actors. A test sets the facts and calls an actor's handlers directly, so that it can
 * check one condition at its exact boundary. In a simulated cluster, other rules often mask a missing one.
 */

import {
  type AnyEventObject,
  type AnyStateMachine,
  type ContextFrom,
  createActor,
  initialTransition,
  type SnapshotFrom,
  type StateValue,
} from 'xstate';
import { type ClockFact, clockFact, configFact, membersFact, revocationsStaleFact } from '../../../actors/facts.ts';
import { createNodeIdentity, type NodeActorWorld, type NodeIdentity, type NodeWorld } from '../../../actors/world.ts';
import type { Bus, BusMessage, BusRequest } from '../../../bus/bus.ts';
import { MemoryHub } from '../../../bus/memory.ts';
import {
  type ActorDefinition,
  type ActorWorld,
  createMetrics,
  type EffectsOf,
  type Fact,
  type Refusal,
} from '../../../index.ts';
import { generateClusterMaterial } from '../../../protocol/material.ts';
import type { Envelope } from '../../../protocol/membership/envelope.ts';
import { signSnapshot } from '../../../protocol/membership/sign.ts';
import { nextSnapshot } from '../../../protocol/membership/successor.ts';
import { Members, type SnapshotFields } from '../../../protocol/membership/types.ts';
import { verifySnapshot } from '../../../protocol/membership/verify.ts';
import { type Beacon, type BeaconFields, termOf, type UnsignedMessage } from '../../../protocol/messages.ts';
import { nkeySigner } from '../../../protocol/nkeys.ts';
import { labParameters } from '../../../protocol/parameters.ts';
import { makeFeatureConfig } from '../../../protocol/time/featureConfig.ts';
import type { Topic } from '../../../protocol/topics.ts';
import { type GivenRequest, type Verb, type VerbReply, verbs } from '../../../protocol/verbs.ts';
import { decodeMessage, signMessage } from '../../../protocol/wire.ts';
import { createVirtualClock, type VirtualClock } from '../../../runtime/clock/virtualClock.ts';
import { anyDefinition, factsPublishedBy, placeholdersOf } from '../../../runtime/core/definition/define.ts';
import { FactBoard } from '../../../runtime/core/messaging/facts.ts';
import { silentLog } from '../../../runtime/observability/log/log.ts';
import { MemoStore } from '../../../runtime/world/memory.ts';
import { createSeededRandom } from '../../../runtime/world/random.ts';
import { createMemoryStore, type MemoryStore } from '../../../storage/memory/store.ts';
import { type WithOptionalReplyKey, withReplyKey } from './replyKey.ts';
import { settled } from './tokens.ts';

const genesisMs = Date.UTC(2026, 0, 1);
/** Every node starts at this time, two seconds into epoch 10 of the `lab` preset. */
export const startMs = genesisMs + 52_000;

const keyRandom = createSeededRandom(1);
export const material = await generateClusterMaterial({
  cluster: 'lab',
  validators: 3,
  devices: 2,
  threshold: 1,
  genesisMs,
  deltaTMs: labParameters.epochDurationMs,
  random: (length) => keyRandom.bytes(length),
});
export const firstSnapshot = verifySnapshot(material.membership, { systemKey: material.system.publicKey });

const identities = new Map(
  material.nodes.map((node) => [
    node.name,
    createNodeIdentity({ ...node, cluster: 'lab', memberSeed: node.member.seed, kexSecret: node.kex.secret }),
  ]),
);

export const identityOf = (name: string): NodeIdentity => identities.get(name)!;
export const macOf = (name: string): Uint8Array => identityOf(name).mac;
export const signAs = (name: string, message: UnsignedMessage): Uint8Array =>
  signMessage(message, 'lab', identityOf(name).sign);
export const filled = (length: number, byte: number): Uint8Array => new Uint8Array(length).fill(byte);

/** Signs the membership that follows the first one. */
export const nextMembership = (change: Partial<SnapshotFields>): Envelope =>
  signSnapshot(nextSnapshot(firstSnapshot, startMs, change), material.adminProof, nkeySigner(material.admin.seed));

const featureConfig = makeFeatureConfig(labParameters, {
  version: 2,
  configId: filled(16, 1),
  seed: filled(8, 2),
  trainingPattern: filled(4, 3),
});

/** Builds a beacon of the leader, `validator-3`. Without changes, it is valid at `startMs`. */
export const beaconOf = (change: Partial<BeaconFields> = {}, signer = 'validator-3'): Beacon => {
  const { epoch = 10 } = change;
  const deltaTMs = labParameters.epochDurationMs;
  const fields: BeaconFields = {
    type: 'beacon',
    clusterHead: macOf(signer),
    term: termOf(2, 3),
    beaconSeq: 6,
    timestampMs: startMs,
    epoch,
    epochStartMs: genesisMs + epoch * deltaTMs,
    deltaTMs,
    featureConfig,
    ...change,
  };
  return decodeMessage(signAs(signer, fields)) as Beacon;
};

interface NodeOptions {
  readonly clock?: VirtualClock;
  readonly hub?: MemoryHub;
  readonly store?: MemoryStore;
  readonly groupShare?: Uint8Array | undefined;
  readonly membership?: Envelope;
}

interface ActorState<M extends AnyStateMachine> {
  readonly value?: StateValue;
  readonly context?: Partial<ContextFrom<M>>;
}

type Receiver = (message: BusMessage, snapshot: unknown) => { readonly type: string } | Refusal | undefined;
type Handler = (snapshot: unknown, request: BusRequest, about: object) => unknown;

export class TestNode {
  readonly #startedActors = new Map<string, ActorWorld['self']>();
  readonly facts = new FactBoard();
  readonly clock: VirtualClock;
  readonly store: MemoryStore;
  readonly world: NodeActorWorld;
  /** The events that handlers have sent to actors on this node. */
  readonly events: unknown[] = [];
  readonly #hub: MemoryHub;

  /** Creates a synchronised node that follows `validator-3`. */
  constructor(name = 'validator-2', options: NodeOptions = {}) {
    const {
      clock = createVirtualClock({ startMs }),
      groupShare = identityOf(name).groupShare(),
      membership = material.membership,
    } = options;
    this.clock = clock;
    this.store = options.store ?? createMemoryStore();
    this.#hub = options.hub ?? new MemoryHub({ clock });
    const nodeWorld: NodeWorld = {
      clock,
      random: createSeededRandom(2),
      bus: this.connect(name),
      store: this.store,
      log: silentLog,
      metrics: createMetrics(),
      identity: { ...identityOf(name), groupShare: () => groupShare },
      config: {
        parameters: labParameters,
        startedAtMs: 0,
        genesisMs,
        systemKey: material.system.publicKey,
        membership,
      },
    };
    const self = { id: name, send: (event: unknown) => this.events.push(event) > 0 };
    // Node actors use neither job pools nor idempotency keys.
    this.world = {
      ...nodeWorld,
      facts: this.facts,
      memory: new MemoStore(),
      self,
      actor: (actorName: string) => this.#startedActors.get(actorName) ?? self,
    } as unknown as NodeActorWorld;
    this.setMembers({});
    this.setClock({});
    this.facts.state(configFact, featureConfig);
    this.facts.state(revocationsStaleFact, false);
  }

  /** Returns this node after a restart, which loses everything except the store. */
  restart(options: NodeOptions = {}): TestNode {
    return new TestNode(this.world.identity.name, { clock: this.clock, store: this.store, ...options });
  }

  /** Connects a member to this node's bus. */
  connect(name: string): Bus {
    return this.#hub.connect({
      cluster: 'lab',
      node: name,
      role: identityOf(name).role,
      verbs,
      clock: this.clock,
      random: createSeededRandom(3),
    });
  }

  setMembers(change: Partial<SnapshotFields>): void {
    this.facts.state(membersFact, new Members({ ...firstSnapshot, ...change }));
  }

  setClock(change: Partial<ClockFact>): void {
    this.facts.state(clockFact, {
      baseMs: startMs,
      epoch: 10,
      synchronized: true,
      term: termOf(2, 3),
      head: 'validator-3',
      rttMs: 0,
      ...change,
    });
  }

  /**
   * Like `load`, but also runs the statechart with its real actions. It provides no tasks, and its timers never fire.
   */
  start<M extends AnyStateMachine>(definition: ActorDefinition<M>) {
    const send = (event: AnyEventObject): boolean => {
      actor.send(event);
      return true;
    };
    const world = { ...this.world, self: { id: this.world.self.id, send } } as unknown as ActorWorld;
    this.#startedActors.set(definition.name, world.self);
    const handlers = this.load(definition, {}, world);
    const effects = handlers.effects as unknown as Record<string, (params: unknown) => void>;
    const machine: AnyStateMachine = definition.machine;
    const actions = Object.fromEntries(
      placeholdersOf(machine).actions.map((name) => [name, (_: unknown, params: unknown) => effects[name]!(params)]),
    );
    const clock = { setTimeout: () => ({}), clearTimeout: () => {} };
    const actor = createActor(machine.provide({ actions }), { input: definition.input?.(world), clock }).start();
    return { ...handlers, actor };
  }

  /** Creates an actor's handlers. They see its initial state with the given changes. */
  load<M extends AnyStateMachine>(
    definition: ActorDefinition<M>,
    state: ActorState<M> = {},
    world = this.world as unknown as ActorWorld,
  ) {
    const machine: AnyStateMachine = definition.machine;
    const [initial] = initialTransition(machine, definition.input?.(world));
    const snapshot: SnapshotFrom<M> = machine.resolveState({
      value: state.value ?? initial.value,
      context: { ...initial.context, ...state.context },
    }) as SnapshotFrom<M>;
    const receivers = definition.receives?.(world) as Record<Topic, Receiver>;
    const handlers = definition.answers?.(world) as unknown as Record<Verb, Handler>;
    const subscriptions = definition.hears?.(world) ?? [];
    const eventFor = (from: string, topic: Topic, payload: Uint8Array) =>
      receivers[topic]({ from, topic, payload, format: 'tlv' }, snapshot);
    return {
      snapshot,
      effects: definition.effects?.(world) as unknown as Required<EffectsOf<M>>,
      eventFor,
      /** Returns the type of the event that a message causes, or the reason for its rejection. */
      receive: (from: string, topic: Topic, payload: Uint8Array): string | undefined => {
        const result = eventFor(from, topic, payload);
        return result && ('refused' in result ? result.refused : result.type);
      },
      /** Handles a request from the bus. Unlike `request`, it does not advance the clock. */
      handle: (request: Parameters<Handler>[1]) => handlers[request.verb as Verb](snapshot, request, { stateMs: 0 }),
      request: <V extends Verb>(
        from: string,
        verb: V,
        payload: WithOptionalReplyKey<GivenRequest<V>>,
      ): Promise<VerbReply<V>> => {
        const request = { from, verb, payload: withReplyKey(verb, payload), format: 'json' } as const;
        const handle = async () => handlers[verb](snapshot, request, { stateMs: 0 });
        return settled<VerbReply<V>>(this, handle());
      },
      /** Returns the event that a new value of a fact causes. */
      eventForFact: <T>(fact: Fact<T>, value: T) =>
        subscriptions
          .find((subscription) => 'fact' in subscription && subscription.fact.name === fact.name)!
          .event(value),
      /** Returns the value that the actor publishes for a fact. */
      published: <T>(fact: Fact<T>) =>
        factsPublishedBy(anyDefinition(definition))
          .find((publication) => publication.fact.name === fact.name)!
          .of(snapshot),
    };
  }
}
