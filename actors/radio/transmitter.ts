/**
 * Transmits a node's pilots, the reference frames from which its peers measure the radio channel. It writes them to the
 * sink, the transmitter's byte stream (`hardware.sink`), at the times that the leader's pilot plan gives this node. It
 * transmits all the time rather than only in measurement windows, so that the unknown delay of a transmitter cannot
 * move the pilots out of a window.
 *
 * A full-duplex radio gets a continuous stream with silence between the pilots, so the radio's sample clock spaces
 * them. A half-duplex radio gets only the pilots, each at its time, and receives while it has nothing to transmit.
 */
import type { PilotSink } from '../../hardware/iq/pilotSink.ts';
import { pilotSamples } from '../../hardware/iq/preamble.ts';
import { pilotSignature } from '../../hardware/iq/signature.ts';
import { compareBytes } from '../../protocol/bytes.ts';
import { equalBytes } from '../../protocol/crypto.ts';
import type { Member } from '../../protocol/membership/types.ts';
import type { FeatureConfig } from '../../protocol/messages.ts';
import { deadline, delay, sleepUnlessAborted } from '../../timing/waiting.ts';
import { clusterNow, configFact, membersFact } from '../facts.ts';
import type { NodeActorWorld } from '../world.ts';
import { isDeviceError, openTimeoutMs } from './devices.ts';
import { findPlanProblem, nextPilotTime, type Turn, takesTurns } from './turns.ts';

/** @throws SourceError */
export type OpenSink = (sink: string, signal: AbortSignal) => Promise<PilotSink>;

/** How far ahead a continuous stream is written. The radio does not run dry if this thread pauses for less time. */
const leadMs = 100;
const writeIntervalMs = 20;
/** A reader that accepts nothing for this long is reported. The sink stays open, because closing it may kill it. */
const stalledAfterMs = 2_000;
const reopenDelayMs = 500;
/** All writes of silence share this buffer, because allocating 40 MB per second costs more than writing it. */
const silence = new Uint8Array(1 << 20);

interface Schedule {
  readonly config: FeatureConfig;
  readonly members: readonly Member[];
  readonly turn: Turn;
  /** This node's pilot in the sink's sample type. */
  readonly pilot: Uint8Array;
  readonly problem: string | undefined;
}

/** Writes to one open sink. */
class PilotWriter {
  readonly #world: NodeActorWorld;
  readonly #sink: PilotSink;
  #schedule: Schedule | undefined;
  /** The next sample of a continuous stream, counted from genesis. It is split to stay exact at any date. */
  #position: { readonly originMs: number; samples: number } | undefined;
  #lastPilotMs = -1;
  #lastAcceptedMs: number;

  constructor(world: NodeActorWorld, sink: PilotSink) {
    this.#world = world;
    this.#sink = sink;
    this.#lastAcceptedMs = world.clock.elapsed();
  }

  get problem(): string | undefined {
    const isStalled = this.#world.clock.elapsed() - this.#lastAcceptedMs > stalledAfterMs;
    return isStalled ? 'the transmitter has stopped reading its samples' : this.#schedule?.problem;
  }

  /** Writes what is due, and waits until more is due. */
  async step(isTimeKnown: boolean, signal: AbortSignal): Promise<void> {
    const { clock } = this.#world;
    const { bytesPerSample, isHalfDuplex, queuedBytes, rateHz } = this.#sink;
    const schedule = isTimeKnown ? this.#currentSchedule() : undefined;
    // Samples that wait in this process would only be transmitted late, so none are added to a backlog.
    const isBacklogged = queuedBytes > (isHalfDuplex ? 0 : (leadMs * rateHz * bytesPerSample) / 1_000);
    if (!isBacklogged) this.#lastAcceptedMs = clock.elapsed();
    if (schedule === undefined || isBacklogged) return delay(clock, writeIntervalMs, signal);
    if (isHalfDuplex) return this.#writeBurst(schedule, signal);
    this.#writeStream(schedule);
    await delay(clock, writeIntervalMs, signal);
  }

  /** Returns the cluster time in ms since genesis. */
  #now(): number {
    return clusterNow(this.#world) - this.#world.config.genesisMs;
  }

  async #writeBurst({ pilot, turn }: Schedule, signal: AbortSignal): Promise<void> {
    const nowMs = this.#now();
    const nextMs = nextPilotTime(turn, nowMs);
    // A timer can fire slightly early, and must not cause the same pilot to be sent again.
    const timeMs = nextMs === this.#lastPilotMs ? nextPilotTime(turn, nextMs + 1) : nextMs;
    await delay(this.#world.clock, timeMs - nowMs, signal);
    this.#lastPilotMs = timeMs;
    this.#sink.write(pilot);
  }

  #writeStream({ pilot, turn }: Schedule): void {
    const { bytesPerSample, rateHz } = this.#sink;
    const nowMs = this.#now();
    const position = this.#positionAt(nowMs, turn.plan.frameDurationMs);
    const toSamples = (timeMs: number): number => Math.round(((timeMs - position.originMs) * rateHz) / 1_000);
    const pilotLength = pilot.length / bytesPerSample;
    const starts: number[] = [];
    const end = toSamples(nowMs + leadMs);
    let timeMs = nextPilotTime(turn, position.originMs + Math.floor((1_000 * position.samples) / rateHz));
    for (; toSamples(timeMs) < end; timeMs = nextPilotTime(turn, timeMs + 1))
      if (toSamples(timeMs) >= position.samples) starts.push(toSamples(timeMs));
    // A step never ends within a pilot, because the radio may run dry before the next step.
    for (const start of starts) {
      if (start < position.samples) continue;
      this.#writeSilence((start - position.samples) * bytesPerSample);
      this.#sink.write(pilot);
      position.samples = start + pilotLength;
    }
    this.#writeSilence((end - position.samples) * bytesPerSample);
    position.samples = Math.max(position.samples, end);
  }

  #writeSilence(byteCount: number): void {
    for (let rest = byteCount; rest > 0; rest -= silence.length) this.#sink.write(silence.subarray(0, rest));
  }

  /** Returns where the stream continues. It restarts at the next frame after a pause or a step of the clock. */
  #positionAt(nowMs: number, frameDurationMs: number) {
    const position = this.#position;
    if (position !== undefined) {
      const aheadMs = position.originMs + (1_000 * position.samples) / this.#sink.rateHz - nowMs;
      if (aheadMs >= 0 && aheadMs <= 2 * leadMs + frameDurationMs) return position;
    }
    this.#position = { originMs: Math.ceil(nowMs / frameDurationMs) * frameDurationMs, samples: 0 };
    return this.#position;
  }

  /** Returns undefined while there is no plan, or this node is not a member. */
  #currentSchedule(): Schedule | undefined {
    const { facts, identity } = this.#world;
    const config = facts.get(configFact);
    const members = facts.get(membersFact)?.all;
    if (config === undefined || config === null || members === undefined) return undefined;
    if (this.#schedule?.config === config && this.#schedule.members === members) return this.#schedule;
    const macs = members.filter(takesTurns).map(({ mac }) => mac);
    const index = macs.sort(compareBytes).findIndex((mac) => equalBytes(mac, identity.mac));
    if (index < 0) return undefined;
    const { pilotPlan: plan } = config;
    const samples = pilotSamples(plan.trainingPattern, pilotSignature(plan.trainingPattern, identity.mac));
    const problem = findPlanProblem(config, macs.length, (1_000 * (samples.length / 2)) / this.#sink.rateHz);
    const turn = { plan, memberCount: macs.length, index };
    this.#schedule = { config, members, turn, pilot: this.#sink.encode(samples), problem };
    return this.#schedule;
  }
}

/** Keeps the sink open. Its faults are independent of the receiver's, so they are not states of the sampler. */
export class PilotTransmitter {
  readonly #world: NodeActorWorld;
  readonly #openSink: OpenSink;
  /** Why this node's pilots are not being transmitted properly, or null if they are. */
  problem: string | null = null;
  /** Whether the node knows the cluster time. Without it, pilots would collide with those of other nodes. */
  isTimeKnown = false;

  constructor(world: NodeActorWorld, openSink: OpenSink) {
    this.#world = world;
    this.#openSink = openSink;
  }

  /** Transmits until the signal aborts, and reopens the sink after a fault. */
  async run(name: string, signal: AbortSignal): Promise<void> {
    while (!signal.aborted) {
      try {
        await this.#transmit(name, signal);
      } catch (error) {
        if (signal.aborted) return;
        if (!isDeviceError(error)) throw error;
        this.#report(error.message);
      }
      await sleepUnlessAborted(this.#world.clock, reopenDelayMs, signal);
    }
  }

  async #transmit(name: string, signal: AbortSignal): Promise<void> {
    const open = (openSignal: AbortSignal) => this.#openSink(name, openSignal);
    const sink = await deadline(this.#world.clock, openTimeoutMs, open, { what: 'opening the sink', signal });
    try {
      const writer = new PilotWriter(this.#world, sink);
      for (;;) {
        await writer.step(this.isTimeKnown, signal);
        this.#report(writer.problem ?? null);
      }
    } finally {
      sink.close();
    }
  }

  #report(problem: string | null): void {
    if (problem !== null && problem !== this.problem) this.#world.log.warn('radio_sink_failed', { reason: problem });
    this.problem = problem;
  }
}
