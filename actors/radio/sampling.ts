/**
 * The state of one incarnation of the sampler: its radio, its current measurement window, and the history of each link
 * between a device and a validator. The pilot plan, which is part of the leader's feature configuration, determines
 * when the windows are and which reference frames (pilots) the nodes send in them.
 */

import { averageAmplitudes, ChannelHistory } from '../../hardware/csi/amplitudes.ts';
import type { HeaderStore } from '../../hardware/csi/streamHeader.ts';
import type { SourceWorld } from '../../hardware/iq/open.ts';
import type { SampleGate } from '../../hardware/iq/sampleGate.ts';
import { isSigned } from '../../hardware/iq/signature.ts';
import { type CsiSource, SourceError } from '../../hardware/ports.ts';
import type { Capture, Estimate, MeasurementWindow } from '../../machines/sampler.ts';
import { toHex } from '../../protocol/bytes.ts';
import { equalBytes } from '../../protocol/crypto.ts';
import type { FeatureConfig } from '../../protocol/messages.ts';
import { BandwidthCheck, tooLittleBandwidthMessage } from '../../protocol/radio/bandwidth.ts';
import { pilotTimes } from '../../protocol/time/featureConfig.ts';
import { delay } from '../../timing/waiting.ts';
import { clockFact, clusterNow, configFact, epochTiming, membersFact } from '../facts.ts';
import { tryStore } from '../tryStore.ts';
import type { NodeActorWorld } from '../world.ts';
import { deliveryDelayMaxMs, type Interval, type LoggedFrame } from './frameLog.ts';
import { RadioReceiver } from './receiver.ts';
import { nextWindow } from './schedule.ts';
import { Senders } from './senders.ts';
import { createSimulatedRadio, type Pilots } from './simulated.ts';
import { roundDurationMs, takesTurns } from './turns.ts';
import { collectWindow, estimateChannel, type FrameCollection, isClipped, type Measurements } from './window.ts';

/**
 * Opens the configured radio.
 * @throws SourceError
 */
export type OpenRadio = (
  source: string,
  world: SourceWorld,
  signal: AbortSignal,
  gate: SampleGate,
) => Promise<CsiSource>;

/** Tolerance for a timer that fires too early. */
const timerToleranceMs = 1;

/**
 * Samples are decoded for this long before and after each window. The decision is made on arrival, and the clocks may be
 * corrected by that much before the window is evaluated.
 */
const decodingMarginMs = 20;

/** How often a window that has ended is checked for its last frames. */
const closePollMs = 10;

const unsignedPilotsWarning =
  "the pilots do not identify their sender, so this radio's own pilots would be mistaken for its peer's; use hardware.sink or pilots --node";

const timingExplanation =
  'more frames arrive at other times, so the sender has paused, or samples are late or were dropped; check the CPU load at both ends';

const movedWindowExplanation =
  "a part of the window was not decoded, because the sample clock or the cluster time has jumped; check the CPU load, and whether the radio's driver drops samples";

/** Returns how often the most frequent sender occurs. */
const countBusiestSender = (senders: readonly string[]): number => {
  const counts = new Map<string, number>();
  for (const sender of senders) counts.set(sender, (counts.get(sender) ?? 0) + 1);
  return Math.max(0, ...counts.values());
};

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
  readonly #senders: Senders;
  /** The training pattern with which the device was opened. */
  #trainingPattern: Uint8Array | undefined;
  readonly #links = new Map<string, { readonly history: ChannelHistory; readonly bandwidth: BandwidthCheck }>();
  /** How late this thread noticed the start of the current window. */
  #lateMs = 0;
  /** The receiver's `inputCount` after the last window. */
  #lastInputCount = 0;
  /** Describes a weakness of the last measured window that did not make it unusable. */
  warning: string | null = null;
  /** Start of the last window in cluster time. It prevents measuring a window twice after the clock is set back. */
  #lastWindowStartMs = 0;

  constructor(world: NodeActorWorld, open: OpenRadio) {
    this.#world = world;
    this.#openRadio = open;
    this.#senders = new Senders(world);
    this.receiver = new RadioReceiver({
      open: (signal, gate) => this.#openSource(signal, gate),
      needsReopen: () => this.#needsReopen(),
      clock: world.clock,
      retentionMs: () => this.#config().measurementWindowMs + 2 * deliveryDelayMaxMs,
      isMeasured: (interval) => this.#isNearWindow(interval),
      identifySender: (frame) => this.#senders.identify(frame),
    });
  }

  /**
   * Resolves when the next window has begun. That window may already be over, because waiting for the delayed frames of
   * one window must not cost the next one.
   */
  async awaitWindow(signal: AbortSignal): Promise<MeasurementWindow> {
    const { clock } = this.#world;
    for (;;) {
      const openForMs = clock.elapsed() - this.receiver.openedAtMs;
      const earliestMs = this.#now() - Math.min(openForMs, deliveryDelayMaxMs);
      const window = this.#nextWindowFrom(Math.max(earliestMs, this.#lastWindowStartMs + 1));
      this.#lateMs = await this.#waitUntil(window.startMs, signal);
      // If a clock correction during the wait has moved the time away from the window, choose the window again.
      const nowMs = this.#now();
      if (nowMs >= window.startMs - timerToleranceMs && nowMs < window.endMs + deliveryDelayMaxMs) return window;
    }
  }

  async capture({ endMs, startMs }: MeasurementWindow, signal: AbortSignal): Promise<Capture> {
    const { clock } = this.#world;
    const { receiver } = this;
    const toMonotonic = (clusterMs: number): number => clusterMs - this.#now() + clock.elapsed();
    const lateMs = Math.max(this.#lateMs, await this.#waitUntil(endMs, signal));
    while (receiver.log.isAwaitingFrames(toMonotonic(endMs), clock.elapsed())) await delay(clock, closePollMs, signal);
    this.#lastWindowStartMs = startMs;
    const monotonicStartMs = toMonotonic(startMs - timerToleranceMs);
    const { frames, hasGap, isTimedBySource } = receiver.log.between(monotonicStartMs, toMonotonic(endMs));
    const collection = collectWindow(frames, this.#config().sampleCount, this.#sampleSpacingMs());
    this.#collection = collection;
    const isReceiving = receiver.inputCount !== this.#lastInputCount;
    this.#lastInputCount = receiver.inputCount;
    const toCapture = (fault: Capture['fault'], reason: string | null): Capture => ({
      frames: frames.length,
      isReceiving,
      fault,
      reason,
    });
    const isComplete = collection.completeGroups().length > 0;
    // If a timer fired more than a window's length late, frames without a timestamp may belong to another window.
    if (lateMs > endMs - startMs && !(isTimedBySource && isComplete))
      return toCapture('overrun', `the window was read ${Math.round(lateMs)} ms too late`);
    if (hasGap) return toCapture('gap', 'samples are missing within the window');
    const isMoved = receiver.log.skippedMs(monotonicStartMs, toMonotonic(endMs)) > 0;
    if (!isComplete) {
      const isMistimed = isMoved || this.#isMistimed(frames, monotonicStartMs);
      return toCapture('tooFewFrames', this.#describeMissingFrames(collection, isMistimed, monotonicStartMs));
    }
    // The peer has measured the whole window, so a part of it would not give the same channel.
    if (isMoved) return toCapture('gap', movedWindowExplanation);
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
    for (const [mac, measurement] of Object.entries(measurements)) {
      const { history, bandwidth } = this.#link(mac);
      history.add(averageAmplitudes(measurement.frames.map((values) => ({ usable: measurement.usable, values }))));
      bandwidth.add(measurement);
    }
    this.warning = this.#findWarning(groups, measurements);
    return estimate;
  }

  #findWarning(groups: ReturnType<FrameCollection['completeGroups']>, measurements: Measurements): string | null {
    const warnings = groups.flatMap((group) => {
      const {
        frames: [frame],
        sender,
      } = group;
      const peer = this.#senders.peers.get(sender)?.name ?? sender;
      if (!Object.hasOwn(measurements, sender))
        return [`the frames of ${peer} are ${isClipped(group) ? 'clipped' : 'too weak'}`];
      return [
        ...(this.#link(sender).bandwidth.hasTooLittleBandwidth ? [tooLittleBandwidthMessage] : []),
        ...(frame?.details.pattern !== undefined && !isSigned(frame) ? [unsignedPilotsWarning] : []),
      ];
    });
    return warnings.length === 0 ? null : [...new Set(warnings)].join('. Also, ');
  }

  /** Returns the min-entropy per window of the link to a node, or null until there are enough windows. */
  linkEntropy(mac: string): number | null {
    return this.#links.get(mac)?.history.entropyBits ?? null;
  }

  #link(mac: string) {
    const link = this.#links.get(mac) ?? { history: new ChannelHistory(), bandwidth: new BandwidthCheck() };
    this.#links.set(mac, link);
    return link;
  }

  /** Waits until a cluster time, and returns by how many ms the timer was late. */
  async #waitUntil(clusterMs: number, signal: AbortSignal): Promise<number> {
    const { clock } = this.#world;
    const waitMs = Math.max(0, clusterMs - this.#now());
    const dueMs = clock.elapsed() + waitMs;
    await delay(clock, waitMs, signal);
    return clock.elapsed() - dueMs;
  }

  #now(): number {
    return clusterNow(this.#world);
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

  /** Returns the mean interval between a node's pilots, or less if the samples would not fit into a window. */
  #sampleSpacingMs(): number {
    const { measurementWindowMs, pilotPlan, sampleCount } = this.#config();
    const memberCount = this.#world.facts.get(membersFact)?.all.filter(takesTurns).length ?? 1;
    return Math.min(roundDurationMs(pilotPlan, memberCount), measurementWindowMs / (sampleCount + 1));
  }

  #nextWindowFrom(clusterMs: number): MeasurementWindow {
    return nextWindow(clusterMs, this.#config(), epochTiming(this.#world));
  }

  /**
   * Whether an interval of the monotonic clock overlaps a window or its margins. The statechart's state is irrelevant,
   * because after a fault it may measure a window that is already over.
   */
  #isNearWindow({ endMs, startMs }: Interval): boolean {
    const { clock, facts } = this.#world;
    const offsetMs = facts.get(clockFact)?.baseMs ?? clock.now() - clock.elapsed();
    const window = this.#nextWindowFrom(startMs + offsetMs - decodingMarginMs - this.#config().measurementWindowMs);
    return window.startMs - decodingMarginMs <= endMs + offsetMs;
  }

  /** @param startMs the start of the window on the monotonic clock */
  #describeMissingFrames(collection: FrameCollection, isMistimed: boolean, startMs: number): string {
    const largestFrameCount = Math.max(0, ...collection.largestGroups().map(({ frames }) => frames.length));
    const { sampleCount } = this.#config();
    // A fault of the stream or its timing comes first, because it also decides which other frames are received.
    const streamCause = this.receiver.problem ?? (isMistimed ? timingExplanation : undefined);
    if (largestFrameCount > 0) {
      const shortage = `received at most ${largestFrameCount} frames from any one node; ${sampleCount} are needed`;
      return streamCause === undefined ? shortage : `${shortage}: ${streamCause}`;
    }
    const cause = streamCause ?? this.#senders.explainIgnoredFrames(startMs) ?? this.receiver.explainNoFrames();
    return `no frames received from any node${cause === undefined ? `; ${sampleCount} are needed` : `: ${cause}`}`;
  }

  /** Whether a window has too few frames, although a peer's average rate around it would have been sufficient. */
  #isMistimed(frames: readonly LoggedFrame[], startMs: number): boolean {
    const { measurementWindowMs, sampleCount } = this.#config();
    if (countBusiestSender(frames.map(({ sender }) => sender)) >= sampleCount) return false;
    const sinceMs = startMs - deliveryDelayMaxMs;
    const nowMs = this.#world.clock.elapsed();
    const { log } = this.receiver;
    const decodedMs = nowMs - sinceMs - log.skippedMs(sinceMs, nowMs);
    const framesPerMs = countBusiestSender(log.sendersSince(sinceMs)) / decodedMs;
    // An empty window is suspicious even if the stream has been interrupted for much of that time.
    return framesPerMs * measurementWindowMs >= (frames.length === 0 ? sampleCount / 4 : sampleCount);
  }

  // ── Device ──

  /**
   * Returns true if the device must be reopened for a new training pattern, which only IQ sources search for. Other
   * changes of the plan leave it open, because closing a pipe terminates its writer.
   */
  #needsReopen(): boolean {
    if (this.receiver.format !== 'iq' || this.#trainingPattern === undefined) return false;
    const { trainingPattern } = this.#config().pilotPlan;
    if (trainingPattern === this.#trainingPattern) return false;
    if (!equalBytes(trainingPattern, this.#trainingPattern)) return true;
    // This runs for every block of samples, so an equal copy is compared only once.
    this.#trainingPattern = trainingPattern;
    return false;
  }

  async #openSource(signal: AbortSignal, gate: SampleGate): Promise<CsiSource> {
    const { source } = this.#world.config.hardware ?? {};
    if (source === undefined) throw new SourceError('SOURCE_MISSING', 'no radio is configured; set hardware.source');
    if (!source.startsWith('sim:')) {
      const { pilotPlan } = this.#config();
      this.#trainingPattern = pilotPlan.trainingPattern;
      return this.#openRadio(
        source,
        {
          clock: this.#world.clock,
          trainingPattern: pilotPlan.trainingPattern,
          headers: createHeaderStore(this.#world, source),
        },
        signal,
        gate,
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
    const peers = Array.from(this.#senders.peers, ([mac, { role }]) => ({ mac, isDevice: role === 'device' }));
    return { timesMs: timesMs.map((timeMs) => timeMs - config.genesisMs), peers };
  }
}
