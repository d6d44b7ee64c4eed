/**
 * The `sampler` actor (effects of `machines/sampler.ts`), which measures the radio channel to this node's peers, so
 * that keys can be derived from it (docs/hardware.md). The leader's pilot plan says when nodes transmit reference
 * frames (pilots) and in which windows they measure them. Processing frames is CPU-intensive, so a node runs this actor
 * in its own thread.
 */
import type { BusRequest } from '../../bus/bus.ts';
import { amplitudesOf } from '../../hardware/csi/amplitudes.ts';
import type { CsiFrame } from '../../hardware/ports.ts';
import { countDamaged } from '../../hardware/ports.ts';
import { type SamplerContext, samplerMachine } from '../../machines/sampler.ts';
import { toHex } from '../../protocol/bytes.ts';
import type { CaptureRequest, HardwareCapture, HardwareStatus } from '../../protocol/radio/verbs.ts';
import { type ActorDefinition, type EffectsOf, hears } from '../../runtime/core/definition/define.ts';
import { delay } from '../../timing/waiting.ts';
import type { AnswersOf } from '../answers.ts';
import {
  channelMeasurementsFact,
  clockFact,
  configFact,
  holdoverEpochsFact,
  isResyncForcedFact,
  membersFact,
} from '../facts.ts';
import { perIncarnation } from '../perIncarnation.ts';
import { defineNodeActor, type NodeActorWorld } from '../world.ts';
import { isDeviceError, openTimeoutMs } from './devices.ts';
import { measurementsForEstimate, type OpenRadio, SamplingSession } from './sampling.ts';
import { type OpenSink, PilotTransmitter } from './transmitter.ts';
import { FrameCollection, meanSnrDb } from './window.ts';

/** The two directions of a node's radio. */
interface Radio {
  readonly sampling: SamplingSession;
  readonly transmitter: PilotTransmitter;
}

const samplerEffects = (world: NodeActorWorld, { sampling, transmitter }: Radio): EffectsOf<typeof samplerMachine> => {
  const { log, metrics } = world;
  return {
    receive: async (_input, signal, send) => {
      const onOpened = (): void => {
        log.info('radio_opened', { source: world.config.hardware?.source, format: sampling.receiver.format });
        send({ type: 'radio.opened' });
      };
      try {
        await sampling.receiver.run(signal, onOpened);
      } catch (error) {
        if (signal.aborted) return;
        if (!isDeviceError(error)) throw error;
        send({ type: 'radio.lost', reason: error.message });
      }
    },
    transmit: async (_input, signal) => {
      const sink = world.config.hardware?.sink;
      if (sink !== undefined) await transmitter.run(sink, signal);
    },
    awaitWindow: (_input, signal) => sampling.awaitWindow(signal),
    capture: async (window, signal) => {
      const capture = await sampling.capture(window, signal);
      metrics.count('sampler_frames_total', {}, capture.frames);
      metrics.count('sampler_dropped_total', {}, sampling.receiver.takeDroppedCount());
      return capture;
    },
    estimate: async (window) => {
      const estimate = sampling.estimate(window);
      metrics.count('sampler_windows_total', { outcome: estimate.fault ?? 'measured' });
      if (estimate.snrDb !== null) metrics.gauge('sampler_snr_db', estimate.snrDb);
      return estimate;
    },
    reportFault: ({ fault, reason }) => {
      metrics.count('sampler_troubles_total', { trouble: fault });
      log.warn('radio_trouble', { trouble: fault, reason });
    },
  };
};

/**
 * Maps fact changes to plan updates. The version is null while the time is unknown, because the windows would not line
 * up with those of other nodes. The time is known from the first synchronisation until a forced resync.
 */
const createPlanEventMapper = ({ facts }: NodeActorWorld, transmitter: PilotTransmitter) => {
  let lastVersion: number | null = null;
  let isTimeKnown = false;
  return () => {
    const isInHoldover = (facts.get(holdoverEpochsFact) ?? null) !== null;
    isTimeKnown ||= facts.get(clockFact)?.synchronized === true || isInHoldover;
    if (facts.get(isResyncForcedFact) === true) isTimeKnown = false;
    transmitter.isTimeKnown = isTimeKnown;
    const version = isTimeKnown ? (facts.get(configFact)?.version ?? null) : null;
    if (version === lastVersion) return undefined;
    lastVersion = version;
    return { type: 'plan.updated', version } as const;
  };
};

// ── Request handlers ──

/** Maximum number of frames retained per node during a capture. This is enough to compute an average. */
const framesPerNodeMax = 256;

const usableSubcarriers = (frame: CsiFrame | undefined): number =>
  frame === undefined ? 0 : amplitudesOf(frame).usable.reduce((sum, isUsable) => sum + isUsable, 0);

interface SamplerView {
  readonly value: unknown;
  readonly context: SamplerContext;
  hasTag(tag: 'trouble'): boolean;
}

/** Formats `{ attached: { measuring: 'armed' } }` as `attached.measuring.armed`. */
const stateText = (value: unknown): string =>
  typeof value === 'object' && value !== null
    ? Object.entries(value)
        .map(([name, childValue]) => `${name}.${stateText(childValue)}`)
        .join(' ')
    : String(value);

const hardwareHandlers = (world: NodeActorWorld, radio: Radio): AnswersOf<typeof samplerMachine> => {
  const { sampling, transmitter } = radio;
  const memberName = (mac: string): string =>
    world.facts.get(membersFact)?.all.find((member) => toHex(member.mac) === mac)?.name ?? mac;

  /** Returns the entropy of the weakest link. */
  const lowestEntropy = (macs: readonly string[]): number | null => {
    const estimates = macs.map((mac) => sampling.linkEntropy(mac)).filter((bits) => bits !== null);
    return estimates.length === 0 ? null : Math.min(...estimates);
  };

  const status = (snapshot: SamplerView): HardwareStatus => {
    const { value, context } = snapshot;
    const { receiver } = sampling;
    const { estimate, reason } = context;
    const state = stateText(value);
    // After a fault, the last estimate no longer describes the channel.
    const measurements = reason === null ? measurementsForEstimate(estimate) : {};
    const peers = Object.entries(measurements).map(([mac, { frames, usable, snrDb }]) => ({
      node: memberName(mac),
      frames: frames.length,
      places: usable.reduce((sum, isUsable) => sum + isUsable, 0),
      snrDb: snrDb ?? null,
    }));
    return {
      source: world.config.hardware?.source ?? '',
      format: receiver.format,
      state,
      trouble: snapshot.hasTag('trouble') ? (state.split('.').at(-1) ?? null) : null,
      reason,
      warning: reason === null ? sampling.warning : null,
      sourceProblem: receiver.problem ?? null,
      sinkProblem: transmitter.problem,
      epoch: estimate?.epoch ?? null,
      window: estimate?.window ?? null,
      frames: receiver.counts.frames,
      peerFrames: receiver.peerFrameCount,
      rateHz: receiver.rateHz,
      dropped: countDamaged(receiver.counts),
      snrDb: estimate?.snrDb ?? null,
      entropyBits: lowestEntropy(Object.keys(measurementsForEstimate(estimate))),
      peers,
    };
  };

  const capture = async (_snapshot: SamplerView, { payload }: BusRequest<CaptureRequest>): Promise<HardwareCapture> => {
    const { durationMs } = payload;
    const { receiver } = sampling;
    const collection = new FrameCollection(framesPerNodeMax);
    const countsBefore = { frames: receiver.counts.frames, dropped: countDamaged(receiver.counts) };
    const stopCollecting = receiver.collect(collection);
    await delay(world.clock, durationMs);
    stopCollecting();
    const groups = collection.largestGroups();
    const frames = receiver.counts.frames - countsBefore.frames;
    return {
      durationMs,
      frames,
      rateHz: (1_000 * frames) / durationMs,
      dropped: countDamaged(receiver.counts) - countsBefore.dropped,
      snrDb: meanSnrDb(groups.flatMap((group) => group.frames)) ?? null,
      entropyBits: lowestEntropy(groups.map(({ sender }) => sender)),
      peers: groups.map(({ sender, frames: peerFrames }) => ({
        node: memberName(sender),
        frames: peerFrames.length,
        places: usableSubcarriers(peerFrames[0]),
        snrDb: meanSnrDb(peerFrames) ?? null,
      })),
    };
  };

  return { 'hardware.status': status, 'hardware.capture': capture };
};

// ── Definition ───────────────────────────────────────────────────────────────

const openSink: OpenSink = async (...args) => (await import('../../hardware/iq/pilotSink.ts')).openPilotSink(...args);

/** @param open opens a real (not simulated) radio */
export const defineSampler = (open: OpenRadio): ActorDefinition<typeof samplerMachine> => {
  const getRadio = perIncarnation((world) => ({
    sampling: new SamplingSession(world, open),
    transmitter: new PilotTransmitter(world, openSink),
  }));
  return defineNodeActor({
    name: 'sampler',
    module: import.meta.url,
    machine: samplerMachine,
    input: ({ config: { hardware, parameters } }) => ({
      ...(hardware?.source.startsWith('sim:') && { simulated: true as const }),
      retryMs: parameters.beaconIntervalMs,
      retryMaxMs: parameters.epochDurationMs,
      openTimeoutMs,
    }),
    effects: (world) => samplerEffects(world, getRadio(world)),
    hears: (world) => {
      const onChange = createPlanEventMapper(world, getRadio(world).transmitter);
      return [hears(configFact, onChange), hears(clockFact, onChange), hears(isResyncForcedFact, onChange)];
    },
    states: (state) => [state(channelMeasurementsFact, ({ context }) => measurementsForEstimate(context.estimate))],
    answers: (world) => hardwareHandlers(world, getRadio(world)),
    operable: ['operator.reopen'],
  });
};

// The capture parsers are loaded on demand, because a simulated radio does not need them.
export const sampler = defineSampler(async (...args) =>
  (await import('../../hardware/nodeSource.ts')).openNodeSource(...args),
);
