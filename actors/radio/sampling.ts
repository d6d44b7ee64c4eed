/**
 * The state of one incarnation of the sampler: its radio, its current measurement window, and the history of each link
 * between a device and a validator. The pilot plan, which is part of the leader's feature configuration, determines
 * when the windows are and which reference frames (pilots) the nodes send in them.
 */

import { averageAmplitudes, ChannelHistory } from '../../hardware/csi/amplitudes.ts';
import type { HeaderStore } from '../../hardware/csi/streamHeader.ts';
import { isOwnPilot } from '../../hardware/iq/iqCsi.ts';
import type { SourceWorld } from '../../hardware/iq/open.ts';
import { type CsiFrame, type CsiSource, SourceError } from '../../hardware/ports.ts';
import type { Capture, Estimate, MeasurementWindow } from '../../machines/sampler.ts';
import { toHex } from '../../protocol/bytes.ts';
import type { Member } from '../../protocol/membership/types.ts';
import type { FeatureConfig } from '../../protocol/messages.ts';
import { pilotTimes } from '../../protocol/time/featureConfig.ts';
import { delay } from '../../timing/waiting.ts';
import { clusterNow, configFact, epochTiming, membersFact } from '../facts.ts';
import { tryStore } from '../tryStore.ts';
import type { NodeActorWorld } from '../world.ts';
import { RadioReceiver } from './receiver.ts';
import { createSimulatedRadio, type Pilots } from './simulated.ts';
import { estimateChannel, FrameCollection, type Measurements, nextWindow } from './window.ts';

/**
 * Opens the configured radio.
 * @throws SourceError
 */
export type OpenRadio = (source: string, world: SourceWorld, signal: AbortSignal) => Promise<CsiSource>;

/** Tolerance for a timer that fires too early. */
const timerToleranceMs = 1;

const noMembers: readonly Member[] = [];

/** Formats whose capture tools inject packets with the tool's own address instead of the node's. */
const packetInjectionFormats: readonly CsiFrame['format'][] = ['intel5300', 'atheros'];

const measurementsByEstimate = new WeakMap<Estimate, Measurements>();

/**
 * Returns the channel measurements of an estimate. They are secret, so they are kept out of the statechart's context.
 */
export const measurementsForEstimate = (estimate: Estimate | null): Measurements =>
  (estimate && measurementsByEstimate.get(estimate)) ?? {};

const headerKey = 'sampler.header';

/**
 * Persists the header of a capture stream. A program that writes to a pipe sends the header only once, so it must be
 * remembered when this actor or the node restarts.
 */
const createHeaderStore = (world: NodeActorWorld, source: string): HeaderStore => ({
  load: () => {
    const storedHeader = world.store.get(headerKey) as
      | { readonly source: string; readonly header: Uint8Array }
      | undefined;
    return storedHeader?.source === source ? storedHeader.header : undefined;
  },
  save: (header) => void tryStore(world, () => world.store.put(headerKey, { source, header })),
});

export class SamplingSession {
  readonly #world: NodeActorWorld;
  readonly #openRadio: OpenRadio;
  readonly receiver: RadioReceiver;
  #collection: FrameCollection | undefined;
  /** The last known members, and this node's link peers among them. */
  #peerCache: { readonly members: readonly Member[]; readonly peers: ReadonlyMap<string, Member> } = {
    members: noMembers,
    peers: new Map(),
  };
  /** Version of the plan with which the device was opened. */
  #planVersion: number | undefined;
  readonly #histories = new Map<string, ChannelHistory>();
  /** Start of the last window in cluster time. It prevents measuring a window twice after the clock is set back. */
  #lastWindowStartMs = 0;

  constructor(world: NodeActorWorld, open: OpenRadio) {
    this.#world = world;
    this.#openRadio = open;
    this.receiver = new RadioReceiver({
      open: (signal) => this.#openSource(signal),
      needsReopen: () => this.#needsReopen(),
      clock: world.clock,
      identifySender: (frame) => this.#identifySender(frame),
    });
  }

  /** Resolves when the next window begins. */
  async awaitWindow(signal: AbortSignal): Promise<MeasurementWindow> {
    const { clock } = this.#world;
    for (;;) {
      const upcomingWindow = this.#nextWindowFrom(Math.max(this.#now(), this.#lastWindowStartMs + 1));
      await delay(clock, Math.max(0, upcomingWindow.startMs - this.#now()), signal);
      // If a clock correction during the wait has moved the time outside the window, choose the window again.
      if (this.#now() < upcomingWindow.startMs - timerToleranceMs || this.#now() >= upcomingWindow.endMs) continue;
      this.#lastWindowStartMs = upcomingWindow.startMs;
      return upcomingWindow;
    }
  }

  async capture({ endMs, startMs }: MeasurementWindow, signal: AbortSignal): Promise<Capture> {
    const collection = new FrameCollection(this.#config().sampleCount);
    const initialGapCount = this.#gapCount();
    const stopCollecting = this.receiver.collect(collection);
    try {
      await delay(this.#world.clock, Math.max(0, endMs - this.#now()), signal);
    } finally {
      stopCollecting();
    }
    this.#collection = collection;
    const lateMs = this.#now() - endMs;
    const toCapture = (fault: Capture['fault'], reason: string | null): Capture => ({
      frames: collection.receivedCount,
      fault,
      reason,
    });
    // If the timer fired more than a window's length late, the collected frames may belong to another window.
    if (lateMs > endMs - startMs) return toCapture('overrun', `the window was read ${Math.round(lateMs)} ms too late`);
    if (this.#gapCount() > initialGapCount) return toCapture('gap', 'samples are missing within the window');
    if (collection.completeGroups().length === 0) return toCapture('tooFewFrames', this.#describeMissingFrames(collection));
    return toCapture(null, null);
  }

  estimate({ epoch, window }: MeasurementWindow): Estimate {
    const groups = this.#collection?.completeGroups() ?? [];
    const { receiver } = this;
    const { measurements, snrDb, fault, reason } = estimateChannel(
      groups,
      { epoch, window },
      receiver.receiveChainCount,
    );
    receiver.receiveChainCount = Math.max(
      receiver.receiveChainCount,
      ...Object.values(measurements).map(({ receivers }) => receivers),
    );
    const estimate = {
      epoch,
      window,
      peers: Object.keys(measurements).length,
      frames: groups.reduce((sum, { frames }) => sum + frames.length, 0),
      snrDb,
      fault,
      reason,
    };
    measurementsByEstimate.set(estimate, measurements);
    for (const [mac, { usable, frames }] of Object.entries(measurements))
      this.#linkHistory(mac).add(averageAmplitudes(frames.map((values) => ({ usable, values }))));
    return estimate;
  }

  /** Returns the min-entropy per window of the link to a node, or null until there are enough windows. */
  linkEntropy(mac: string): number | null {
    return this.#histories.get(mac)?.entropyBits ?? null;
  }

  #linkHistory(mac: string): ChannelHistory {
    const history = this.#histories.get(mac) ?? new ChannelHistory();
    this.#histories.set(mac, history);
    return history;
  }

  #now(): number {
    return clusterNow(this.#world);
  }

  #gapCount(): number {
    return this.receiver.counts.damaged.gap ?? 0;
  }

  /**
   * Returns the feature configuration. It is always set here, because the statechart measures only while there is a
   * plan.
   */
  #config(): FeatureConfig {
    const config = this.#world.facts.get(configFact);
    if (config === undefined || config === null) throw new Error('cannot measure the channel without a pilot plan');
    return config;
  }

  #nextWindowFrom(clusterMs: number): MeasurementWindow {
    return nextWindow(clusterMs, this.#config(), epochTiming(this.#world));
  }

  #describeMissingFrames(collection: FrameCollection): string {
    const largestFrameCount = Math.max(0, ...collection.largestGroups().map(({ frames }) => frames.length));
    const { sampleCount } = this.#config();
    return largestFrameCount === 0 && collection.receivedCount === 0
      ? `no frames received from any node; ${sampleCount} are needed`
      : `received at most ${largestFrameCount} frames from any one node; ${sampleCount} are needed`;
  }

  // ── Peers ──

  /** Returns this node's link peers, keyed by MAC in hex. A link connects a device and a validator. */
  #peers(): ReadonlyMap<string, Member> {
    const { facts, identity } = this.#world;
    // Use only the `all` array, because in a worker thread the fact is plain data without the methods of `Members`.
    const members = facts.get(membersFact)?.all ?? noMembers;
    if (members !== this.#peerCache.members) {
      const peerRole = identity.role === 'validator' ? 'device' : 'validator';
      const peers = new Map(members.filter(({ role }) => role === peerRole).map((peer) => [toHex(peer.mac), peer]));
      this.#peerCache = { members, peers };
    }
    return this.#peerCache.peers;
  }

  #identifySender(frame: CsiFrame): string | undefined {
    const { sender } = frame;
    const peers = this.#peers();
    if (sender !== undefined && peers.has(sender)) return sender;
    if (sender !== undefined && !packetInjectionFormats.includes(frame.format)) return undefined;
    // Raw IQ samples contain frames from all nearby stations, so ignore those that are not this cluster's pilots.
    if (frame.format === 'iq' && !isOwnPilot(frame)) return undefined;
    const configuredPeer = this.#world.config.hardware?.peer;
    // The frame does not identify its sender, so assume the configured peer, or the sole peer if there is only one.
    const macs = [...peers.keys()];
    if (configuredPeer !== undefined) return macs.find((mac) => peers.get(mac)?.name === configuredPeer);
    return macs.length === 1 ? macs[0] : undefined;
  }

  // ── Device ──

  /**
   * Returns true if the device must be reopened for a new plan. This applies only to IQ sources, which search for the
   * plan's training pattern.
   */
  #needsReopen(): boolean {
    return (
      this.receiver.format === 'iq' && this.#planVersion !== undefined && this.#planVersion !== this.#config().version
    );
  }

  async #openSource(signal: AbortSignal): Promise<CsiSource> {
    const { source } = this.#world.config.hardware ?? {};
    if (source === undefined) throw new SourceError('SOURCE_MISSING', 'no radio is configured; set hardware.source');
    if (!source.startsWith('sim:')) {
      const { version, pilotPlan } = this.#config();
      this.#planVersion = version;
      return this.#openRadio(
        source,
        {
          clock: this.#world.clock,
          trainingPattern: pilotPlan.trainingPattern,
          headers: createHeaderStore(this.#world, source),
        },
        signal,
      );
    }
    const mac = toHex(this.#world.identity.mac);
    return createSimulatedRadio({ source, mac, pilots: (pilotSignal) => this.#awaitPilots(pilotSignal) });
  }

  /** Waits for the reference frames (pilots) that the simulated peers send in the next measurement window. */
  async #awaitPilots(signal: AbortSignal): Promise<Pilots> {
    const { clock, config } = this.#world;
    const upcomingWindow = this.#nextWindowFrom(this.#now() + 1);
    const { pilotPlan, sampleCount, measurementWindowMs } = this.#config();
    const timesMs = pilotTimes(pilotPlan, upcomingWindow.startMs, measurementWindowMs).slice(0, sampleCount);
    await delay(clock, Math.max(0, (timesMs.at(-1) ?? upcomingWindow.startMs) - this.#now()), signal);
    const peers = Array.from(this.#peers(), ([mac, { role }]) => ({ mac, isDevice: role === 'device' }));
    return { timesMs: timesMs.map((timeMs) => timeMs - config.genesisMs), peers };
  }
}
