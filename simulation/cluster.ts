/**
 * Deterministic simulation of a whole cluster in virtual time. Each node runs the production actors on a virtual World.
 * All randomness comes from one seed, so the same seed reproduces a failure.
 *
 * The World is the environment injected into a node: its clock, randomness, bus and store. `SimulatedCluster` starts
 * the nodes, injects faults and lets tests inspect them. A method that starts a fault returns a function that ends it.
 */

import type { NodeChildren } from '../actors/application/api.ts';
import { clockFact } from '../actors/facts.ts';
import { ledgerChildren } from '../actors/ledger/ledger.ts';
import { createNode, type NodeOptions } from '../actors/node.ts';
import { sampler } from '../actors/radio/sampler.ts';
import { verifyToken } from '../actors/tokens/verify.ts';
import { createNodeIdentity, type NodeWorld } from '../actors/world.ts';
import type { Bus } from '../bus/bus.ts';
import type { BusCore } from '../bus/core.ts';
import { MemoryHub } from '../bus/memory.ts';
import { MemoryUdpNetwork } from '../bus/memoryUdp.ts';
import type { DatagramTransport } from '../bus/udp.ts';
import { IsochronError } from '../protocol/errors.ts';
import { type ClusterMaterial, generateClusterMaterial, type NodeMaterial } from '../protocol/material.ts';
import { decodeNkeyPublic } from '../protocol/nkeys.ts';
import { type Parameters, type Preset, parseParameters } from '../protocol/parameters.ts';
import type { Role } from '../protocol/roles.ts';
import type { TreeNode } from '../protocol/supervisor/verbs.ts';
import { defaultThreshold, loadTokenKeyDealer, type TokenKeyDealer } from '../protocol/tokens/groupKey.ts';
import type { MatReason } from '../protocol/tokens/mats.ts';
import { loadSodium } from '../protocol/tokens/sodium.ts';
import { type Topic, topics } from '../protocol/topics.ts';
import { type Verb, verbs } from '../protocol/verbs.ts';
import { enableVerificationCache, withTrustedSignatures } from '../protocol/wire.ts';
import { createVirtualClock, type NodeClock, type VirtualClock } from '../runtime/clock/virtualClock.ts';
import { anyDefinition } from '../runtime/core/definition/define.ts';
import type { FactBoard } from '../runtime/core/messaging/facts.ts';
import { silentLog } from '../runtime/observability/log/log.ts';
import { createMetrics } from '../runtime/observability/metrics/metrics.ts';
import type { System } from '../runtime/system/system.ts';
import { createSeededRandom, type SeededRandom } from '../runtime/world/random.ts';
import type { Log, Metrics, Sample } from '../runtime/world/world.ts';
import { type CrashEffect, createMemoryStore, type MemoryStore, type StoreImage } from '../storage/memory/store.ts';
import type { OpenTables } from '../storage/store.ts';
import type { Clock } from '../timing/clock.ts';
import { defineSimulatedApplication, watchApplicationCrashes } from './application.ts';
import { Interceptor, type MessageListener, type StepHook } from './interceptor.ts';
import { type EndFault, type NetworkConditions, operatorName, perfectNetwork, VirtualNetwork } from './network.ts';
import type { ByzantineBehaviour } from './scenario.ts';
import { NodeTaps } from './taps.ts';
import { TokenShareFiles } from './tokenShares.ts';
import { ByzantineNode } from './traitor.ts';

/** The virtual Unix time at which every run starts. It is arbitrary, but a round value makes traces easier to read. */
const genesisMs = Date.UTC(2026, 0, 1);

/** The time that the clock of a machine without a clock battery shows when its node starts. */
const bootDurationMs = 30_000;

export interface SimulationOptions {
  /** Whether validators maintain the cluster ledger. Default: false. */
  readonly ledger?: boolean;
  /** The seed for all randomness. The same seed reproduces the same run. */
  readonly seed: number;
  /** The timing preset. */
  readonly preset: Preset;
  /** Parameters that override the preset. */
  readonly parameters?: Partial<Parameters>;
  /** Number of validators. Default: 2. */
  readonly validators?: number;
  /** Number of devices. Default: 1. */
  readonly devices?: number;
  /** Number of validators needed to sign a token. See `defaultThreshold`. */
  readonly threshold?: number | undefined;
  /** The 6-byte MAC address of each node. Default: the addresses that `init` assigns. */
  readonly macs?: ReadonlyMap<string, Uint8Array>;
  /** The loss, delay and duplication of messages. Default: `perfectNetwork`. */
  readonly network?: NetworkConditions;
  /** Maximum initial error of a wall clock, in ms. */
  readonly clockSkewMs?: number;
  /** Maximum frequency error of an oscillator, in ppm. */
  readonly driftPpm?: number;
  /** Whether beacons are also sent as UDP datagrams over the virtual network. */
  readonly air?: boolean;
  /** Returns the radio source (`hardware.source`) of a node, such as `sim:`. Default: no radio. */
  readonly radio?: (node: string) => string | undefined;
  /** Returns the disk size of a node in bytes. Default: unlimited. */
  readonly diskBytes?: (node: string) => number;
  /** Returns the table storage of a node, for features that need it. Default: none. */
  readonly openTables?: (node: string) => OpenTables;
  /** The key derivation function that every node uses. Default: none. */
  readonly deriveKeys?: NodeWorld['deriveKeys'];
  /** The `children` function of an `actors` module, whose actors then run on the nodes. Default: none. */
  readonly actors?: NodeChildren | undefined;
  /** @internal Connects a starting validator to a broker, in which keyed actors and singletons are then stored. */
  readonly broker?: ((node: string, clock: NodeClock) => NodeWorld['broker']) | undefined;
  /** Replaces actor definitions, to test that the invariants detect injected bugs. */
  readonly replace?: NodeOptions['replace'];
  /** Creates the logger of a node. Default: nothing is logged. */
  readonly log?: (node: string, clock: NodeClock) => Log;
}

/** An event that an actor has handled. */
export interface HandledEvent {
  /** The node on which the event was handled. */
  readonly node: string;
  /** The name of the actor or supervisor, such as `epoch`, `election` or `time`. */
  readonly actor: string;
  /** The number of the actor's incarnation, which increases with each start. */
  readonly incarnation: number;
  /** The event that was handled. */
  readonly event: { readonly type: string };
  /** The actor's context after the event. */
  readonly context: unknown;
}

interface RunningNode {
  readonly system: System;
  readonly store: MemoryStore;
  readonly clock: NodeClock;
  readonly metrics: Metrics;
  readonly world: NodeWorld;
  readonly bus: BusCore;
}

export class SimulatedCluster {
  /** The virtual clock that drives all nodes. Advance it to run the cluster. */
  readonly clock: VirtualClock;
  /** The virtual network, in which you can inject partitions and packet loss. */
  readonly network: VirtualNetwork;
  /** The effective parameters, from the preset and its overrides. */
  readonly parameters: Parameters;
  /** The generated keys and signed membership of all nodes. */
  readonly material: ClusterMaterial;
  /** @internal Deals a new token key. */
  readonly dealTokenKey: TokenKeyDealer;
  /** @internal Shows invariants the keys that nodes derive, and what they write and log. */
  readonly taps = new NodeTaps();
  readonly #hub: MemoryHub;
  readonly #udpNetwork: MemoryUdpNetwork;
  readonly #random: SeededRandom;
  readonly #options: SimulationOptions;
  readonly #runningNodes = new Map<string, RunningNode>();
  readonly #diskImages = new Map<string, StoreImage>();
  readonly #clockErrors = new Map<string, { readonly offsetMs: number; readonly driftPpm: number }>();
  /**
   * The nodes whose keys were replaced, each with its new key material and the signed membership that it starts with.
   */
  readonly #replacedKeys = new Map<string, { readonly node: NodeMaterial; readonly membership: unknown }>();
  readonly #nodesWithoutClockBattery = new Set<string>();
  readonly #tokenShares = new TokenShareFiles();
  readonly #interceptor = new Interceptor();
  #clockErrorMs = 0;
  /** The number of node starts so far, which gives each start a unique ID. */
  #startCount = 0;
  /** Nodes to kill during their next write, and what happens to that write. */
  readonly #crashOnWrite = new Map<string, CrashEffect>();
  /** Nodes that exited although no fault killed them, which indicates a bug. */
  readonly failures: string[] = [];
  /** @internal The distinct errors that the actors from the `actors` option have thrown. */
  readonly applicationCrashes = new Set<string>();

  private constructor(
    options: SimulationOptions,
    material: ClusterMaterial,
    random: SeededRandom,
    clock: VirtualClock,
    dealTokenKey: TokenKeyDealer,
  ) {
    this.dealTokenKey = dealTokenKey;
    this.#options = options;
    this.material = material;
    this.#random = random;
    this.clock = clock;
    this.parameters = parseParameters(options.preset, options.parameters);
    this.network = new VirtualNetwork(random, options.network ?? perfectNetwork, () => clock.elapsed());
    this.#udpNetwork = new MemoryUdpNetwork({ clock, link: this.network.link });
    this.#hub = new MemoryHub({
      clock,
      link: this.network.link,
      alter: (message) => this.#interceptor.interceptMessage(message),
      tap: (message, delaysMs) => this.#interceptor.notifyListeners(message, delaysMs),
      door: (node, deliver) => this.#deliverWhenResumed(node, deliver),
    });
    const randomOffset = (limit: number) => (random.fraction() * 2 - 1) * limit;
    for (const { name } of material.nodes) {
      const offsetMs = randomOffset(options.clockSkewMs ?? 0);
      this.#clockErrors.set(name, { offsetMs, driftPpm: randomOffset(options.driftPpm ?? 0) });
      this.#clockErrorMs = Math.max(this.#clockErrorMs, Math.abs(offsetMs));
    }
  }

  /** Creates a cluster without starting its nodes. */
  static async create(options: SimulationOptions): Promise<SimulatedCluster> {
    enableVerificationCache();
    const random = createSeededRandom(options.seed);
    const clock = createVirtualClock({ startMs: genesisMs });
    const material = await generateClusterMaterial({
      cluster: 'sim',
      validators: options.validators ?? 2,
      devices: options.devices ?? 1,
      threshold: options.threshold,
      macs: options.macs,
      genesisMs,
      deltaTMs: parseParameters(options.preset, options.parameters).epochDurationMs,
      // Validators read this parameter only from the membership.
      ...(options.parameters?.onlySealedSecrets === false && {
        settings: { preset: options.preset, parameters: { onlySealedSecrets: false } },
      }),
      random: (length) => random.bytes(length),
    });
    const threshold = options.threshold ?? defaultThreshold(options.validators ?? 2);
    const dealTokenKey = await loadTokenKeyDealer(threshold);
    // Loading takes real time, so it must not happen during the run.
    if (threshold > 1) await loadSodium();
    return new SimulatedCluster(options, material, random, clock, dealTokenKey);
  }

  /** The largest wall clock error of any node in this run, in ms. */
  get clockErrorMs(): number {
    return this.#clockErrorMs;
  }

  /** The names of all nodes, running or not. */
  get nodes(): readonly string[] {
    return this.material.nodes.map(({ name }) => name);
  }

  /**
   * Returns the keys and identity of a node.
   * @throws Error if the node does not exist
   */
  member(name: string): NodeMaterial {
    const node = this.#replacedKeys.get(name)?.node ?? this.material.nodes.find((member) => member.name === name);
    if (node === undefined) throw new Error(`no node '${name}'`);
    return node;
  }

  /** Whether a node has been started and has not crashed since. */
  isRunning(node: string): boolean {
    return this.#runningNodes.has(node);
  }

  /** Starts every node. */
  startAll(): void {
    for (const node of this.nodes) this.start(node);
  }

  /** Starts a node with the disk contents from its previous run. */
  start(name: string): void {
    this.#start(this.member(name), name);
  }

  /**
   * Starts a second machine with a node's keys, as if its disk had been cloned. The machine is addressed as `copyName`.
   */
  startCopy(name: string, copyName: string): void {
    this.#start(this.member(name), copyName);
  }

  /** Stops a machine that was started by `startCopy`. */
  stopCopy(copyName: string): void {
    const { system, world } = this.#runningNode(copyName);
    this.#runningNodes.delete(copyName);
    system.stop();
    void world.bus.drain();
  }

  /** @param name the machine's name, which differs from the node's only for a copy */
  #start(node: NodeMaterial, name: string): void {
    if (this.#nodesWithoutClockBattery.has(name)) this.setClock(name, bootDurationMs - this.clock.now());
    const clock = this.clock.clockOf(this.#clockErrors.get(name) ?? {});
    const bytesMax = this.#diskBytes(name);
    const image = this.#diskImages.get(name) ?? new Map();
    const store = createMemoryStore({
      image,
      name,
      bytesMax,
      onWrite: (keys) => this.#onWrite(name, keys),
      onEntries: (changes) => this.taps.reportWrite(name, changes),
    });
    const identity = createNodeIdentity({
      ...node,
      cluster: 'sim',
      memberSeed: node.member.seed,
      kexSecret: node.kex.secret,
    });
    const metrics = createMetrics();
    const bus = this.#connect(node.name, node.role, clock);
    const world: NodeWorld = {
      clock,
      random: this.#random,
      bus,
      air: this.#options.air === true ? this.#udpNetwork.connect(name) : undefined,
      store,
      broker: node.role === 'validator' ? this.#options.broker?.(name, clock) : undefined,
      openTables: this.#options.openTables?.(name),
      identity: {
        ...identity,
        groupShare: () => this.#tokenShares.read(node),
        sign: withTrustedSignatures(decodeNkeyPublic(identity.peerId), identity.sign),
      },
      log: this.taps.wrapLog(name, this.#options.log?.(name, clock) ?? silentLog),
      metrics,
      deriveKeys: this.taps.wrapDerivation(this.#options.deriveKeys),
      config: {
        parameters: this.parameters,
        startedAtMs: clock.elapsed(),
        genesisMs,
        systemKey: this.material.system.publicKey,
        membership: this.#replacedKeys.get(name)?.membership ?? this.material.membership,
        hardware: hardwareConfig(this.#options.radio?.(name)),
        start: { number: String(++this.#startCount).padStart(16, '0'), place: name },
      },
    };
    const application = defineSimulatedApplication(this.#options.actors, node);
    const system = createNode({
      application: application && { supervisor: application, askOwnNode: bus.askOwnNode.bind(bus) },
      sampler: anyDefinition(sampler),
      world,
      role: node.role,
      ledger: this.#options.ledger === true && node.role === 'validator' ? ledgerChildren(world) : undefined,
      ...(this.#options.replace === undefined ? {} : { replace: this.#options.replace }),
      onExit: (reason) => {
        if (this.#runningNodes.get(name)?.system === system) this.failures.push(`${name}: ${JSON.stringify(reason)}`);
      },
    });
    this.#runningNodes.set(name, { system, store, clock, metrics, world, bus });
    this.#tokenShares.follow(node, system);
    if (application !== undefined)
      watchApplicationCrashes(system, application, (crash) => this.applicationCrashes.add(crash));
    void system.start();
  }

  /**
   * Kills a node as SIGKILL would, so that it sends no more messages. `writeOutcome` determines whether its last write
   * survives.
   */
  crash(name: string, writeOutcome: CrashEffect = 'keep'): void {
    const runningNode = this.#runningNodes.get(name);
    this.#crashOnWrite.delete(name);
    if (runningNode === undefined) return;
    this.#runningNodes.delete(name);
    this.#hub.kill(runningNode.bus);
    this.#udpNetwork.kill(name);
    runningNode.clock.halt();
    this.#diskImages.set(name, runningNode.store.crash(writeOutcome));
  }

  /** Replaces the disk of a stopped node with an empty one. */
  replaceDisk(name: string): void {
    this.#diskImages.delete(name);
  }

  /** @internal Returns a copy of a node's disk, whether the node is running or not. */
  disk(name: string): MemoryStore {
    const image = this.#runningNodes.get(name)?.store.image() ?? this.#diskImages.get(name);
    return createMemoryStore({ name, image: image ?? new Map() });
  }

  /** @internal Replaces the entries with these prefixes on a stopped node's disk with those of an earlier copy. */
  restoreEntries(name: string, backup: StoreImage, prefixes: readonly string[]): void {
    const isRestored = (key: string): boolean => prefixes.some((prefix) => key.startsWith(prefix));
    const keptEntries = [...(this.#diskImages.get(name) ?? [])].filter(([key]) => !isRestored(key));
    this.#diskImages.set(name, new Map([...keptEntries, ...[...backup].filter(([key]) => isRestored(key))]));
  }

  /** Gives a stopped node new keys, and a membership that lists them. */
  replaceKeys(node: NodeMaterial, membership: unknown): void {
    this.#replacedKeys.set(node.name, { node, membership });
  }

  /** @internal Moves a stopped validator to a new machine, which has a clock battery and an empty disk. */
  replaceMachine(name: string, clockErrorMs: number): void {
    this.replaceDisk(name);
    this.#tokenShares.delete(name);
    this.#nodesWithoutClockBattery.delete(name);
    this.setClock(name, clockErrorMs);
  }

  /** Kills a node during its next disk write. */
  crashInWrite(name: string, writeOutcome: CrashEffect): void {
    this.#crashOnWrite.set(name, writeOutcome);
  }

  /** Sets the wall clock error that a node will have at its next start, as if its clock battery had failed. */
  setClock(name: string, offsetMs: number): void {
    this.#clockErrorMs = Math.max(this.#clockErrorMs, Math.abs(offsetMs));
    this.#clockErrors.set(name, { offsetMs, driftPpm: this.#clockErrors.get(name)?.driftPpm ?? 0 });
  }

  /** Makes a node boot in 1970 at every later start. */
  removeClockBattery(name: string): void {
    this.#nodesWithoutClockBattery.add(name);
  }

  /** Steps the wall clock of a node. The step persists across restarts. */
  stepClock(name: string, byMs: number): void {
    this.setClock(name, (this.#clockErrors.get(name)?.offsetMs ?? 0) + byMs);
    this.#runningNodes.get(name)?.clock.step(byMs);
  }

  /** Returns a node's own clock, or undefined if the node is not running. */
  clockOf(name: string): NodeClock | undefined {
    return this.#runningNodes.get(name)?.clock;
  }

  /** Disconnects a node from the server. */
  disconnect(name: string): EndFault {
    this.#hub.setConnected(name, false);
    return () => this.#hub.setConnected(name, true);
  }

  /** Takes the message server down until the returned function is called. */
  stopServer(): EndFault {
    this.#hub.setServing(false);
    return () => this.#hub.setServing(true);
  }

  /** Makes writes to a node's disk fail for lack of space. */
  fillDisk(name: string): EndFault {
    this.#runningNodes.get(name)?.store.resize(0);
    return () => this.#runningNodes.get(name)?.store.resize(this.#diskBytes(name));
  }

  /** Makes a node Byzantine, so that it attacks the other nodes using its own valid keys. */
  betray(name: string, behaviour: ByzantineBehaviour): EndFault {
    const byzantineNode = new ByzantineNode({
      behaviour,
      node: this.member(name),
      cluster: 'sim',
      clock: this.clock,
      random: this.#random,
      broadcast: (topic, payload) => this.inject(name, topic, payload),
    });
    return this.#interceptor.addByzantineNode(name, byzantineNode);
  }

  /** Kills an actor, which its supervisor then restarts. Returns false if the actor is not running. */
  async killActor(node: string, actor: string): Promise<boolean> {
    const killRequest = this.ask(node, 'supervisor.kill', { id: `${node}/${actor}`, by: 'simulation' });
    return killRequest.then(
      () => true,
      () => false,
    );
  }

  /** Calls `listener` for every event that the node's actors and supervisors handle, until the node stops. */
  observe(name: string, listener: (handled: HandledEvent) => void): void {
    const { system } = this.#runningNode(name);
    const prefixLength = name.length + 1;
    for (const id of descendantIds(system.tree())) {
      const actor = id.slice(prefixLength);
      system.watch(id, (event, { context }) => {
        const { incarnation } = system.child(id);
        listener({ node: name, actor, incarnation, event, context });
      });
    }
  }

  /** Calls `listener` for every message that is sent, until the returned function is called. */
  listen(listener: MessageListener): EndFault {
    return this.#interceptor.addMessageListener(listener);
  }

  /** Calls `hook` for each sent message and during each disk write, until the returned function is called. */
  onStep(hook: StepHook): EndFault {
    return this.#interceptor.addStepHook(hook);
  }

  /** Sends a request to a node as the operator, or on behalf of another node. */
  ask(node: string, method: Verb, payload: object = {}, from = operatorName): Promise<unknown> {
    const bus = this.connect(from, from === operatorName ? 'operator' : this.member(from).role);
    return bus.ask(node, method, payload).finally(() => bus.drain());
  }

  /** Opens an additional connection with a node's identity, to send requests or replies on its behalf. */
  connect(name: string, role: Role = this.member(name).role): Bus {
    return this.#connect(name, role, this.clock);
  }

  #connect(node: string, role: Role, clock: Clock): BusCore {
    const validators = this.material.nodes
      .filter((member) => member.name !== node && member.role === 'validator')
      .map(({ name }) => name);
    return this.#hub.connect({ cluster: 'sim', node, role, clock, random: this.#random, validators, verbs });
  }

  /**
   * Returns the injected environment (World) of a node, with its published values (`facts`) and its in-memory state.
   * @throws Error if the node is not running
   */
  world(name: string): NodeWorld & Pick<System, 'facts' | 'memory'> {
    const { system, world } = this.#runningNode(name);
    return { ...world, facts: system.facts, memory: system.memory };
  }

  /**
   * Returns the store of a node.
   * @throws Error if the node is not running
   */
  store(name: string): MemoryStore {
    return this.#runningNode(name).store;
  }

  /**
   * Returns the actor system of a node.
   * @throws Error if the node is not running
   */
  system(name: string): System {
    return this.#runningNode(name).system;
  }

  /** Returns the values that a running node's actors publish to each other, such as the current leader. */
  facts(name: string): FactBoard {
    return this.#runningNode(name).system.facts;
  }

  /** Returns the counters and gauges of a running node. */
  metrics(name: string): readonly Sample[] {
    return this.#runningNode(name).metrics.read();
  }

  /** Injects a message that appears to come from a node, to simulate an attack or a fault. */
  inject(from: string, topic: Topic, payload: Uint8Array): void {
    const bus = this.connect(from);
    if (topics[topic].mode === 'say') bus.say(topic, payload);
    else for (const to of this.nodes) bus.tell(to, topic, payload);
  }

  /** Opens a UDP transport that reaches all nodes. The sender need not be a member. */
  radio(name: string): DatagramTransport {
    return this.#udpNetwork.connect(name);
  }

  /** Validates a token as the validator would now. Returns `ok` or the reason for the rejection. */
  judge(name: string, token: Uint8Array): MatReason {
    return verifyToken(this.world(name), token);
  }

  /** Returns the supervision tree of a node, or undefined if the node is not running. */
  tree(name: string) {
    return this.#runningNodes.get(name)?.system.tree();
  }

  /** Whether a running node's clock is synchronised with the cluster. */
  isSynchronized(name: string): boolean {
    return this.facts(name).get(clockFact)?.synchronized ?? false;
  }

  /** Returns the current epoch of a running node, or 0 if it has none yet. */
  epochNow(name: string): number {
    return this.facts(name).get(clockFact)?.epoch ?? 0;
  }

  #diskBytes(name: string): number {
    return this.#options.diskBytes?.(name) ?? Number.POSITIVE_INFINITY;
  }

  /** Holds a message back while its receiver is stalled or suspended. */
  #deliverWhenResumed(node: string, deliver: () => void): void {
    const clock = this.#runningNodes.get(node)?.clock;
    if (clock === undefined) deliver();
    else clock.whenAwake(deliver);
  }

  /**
   * Kills the node during a write if a fault requires it.
   * @throws IsochronError to abort the write and the code after it, as a real crash would
   */
  #onWrite(name: string, keys: readonly string[]): void {
    const wasRunning = this.isRunning(name);
    this.#interceptor.interceptWrite(name, keys);
    const writeOutcome = this.#crashOnWrite.get(name);
    if (writeOutcome !== undefined) this.crash(name, writeOutcome);
    if (wasRunning && !this.isRunning(name))
      throw new IsochronError('KILLED', 503, `${name} was killed during a write`);
  }

  #runningNode(name: string): RunningNode {
    const runningNode = this.#runningNodes.get(name);
    if (runningNode === undefined) throw new Error(`${name} is not running`);
    return runningNode;
  }
}

const hardwareConfig = (source: string | undefined) => (source === undefined ? undefined : { source });

const descendantIds = ({ children }: TreeNode): readonly string[] =>
  children.flatMap((child) => [child.id, ...descendantIds(child)]);
