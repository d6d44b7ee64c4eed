/**
 * A simulated radio (`sim:`). The channel of a link is computed from a seed that all nodes share, the two MACs and the
 * cluster time. Both ends therefore measure the same channel in separate processes without transmitting anything.
 */

import { type ChannelEnd, createChannel } from '../../hardware/channel.ts';
import { type CaptureCounts, type CsiSource, SourceError } from '../../hardware/ports.ts';

/** Another node within radio range. */
interface SimulatedPeer {
  /** MAC in hex. */
  readonly mac: string;
  readonly isDevice: boolean;
}

/** The reference frames from which a channel is measured. All simulated nodes send them at the same times. */
export interface Pilots {
  /** The cluster time of each pilot, in ms since genesis. */
  readonly timesMs: readonly number[];
  readonly peers: readonly SimulatedPeer[];
}

interface SimulatedRadioOptions {
  /** The source address, such as `sim:?seed=7&snr=20`. */
  readonly source: string;
  readonly mac: string;
  /** Resolves with the next pilots once they have been sent. */
  readonly pilots: (signal: AbortSignal) => Promise<Pilots>;
}

interface ChannelSettings {
  readonly seed: number;
  readonly snrDb: number;
  readonly dopplerHz: number;
}

const parseNumberOption = (options: URLSearchParams, name: string, fallback: number): number => {
  const text = options.get(name);
  const value = text === null ? fallback : Number(text);
  if (text === '' || !Number.isFinite(value))
    throw new SourceError('SOURCE_INVALID', `sim: ${name}: expected a number, got '${text}'`);
  return value;
};

const optionNames = ['seed', 'snr', 'speed'];
/** The wavelength at 2.4 GHz. */
const wavelengthMetres = 0.125;

/** @throws SourceError naming the option */
const parseChannelSettings = (source: string): ChannelSettings => {
  const options = new URLSearchParams(source.replace(/^sim:(\/\/)?\??/, ''));
  const unknownOption = [...options.keys()].find((name) => !optionNames.includes(name));
  if (unknownOption !== undefined)
    throw new SourceError('SOURCE_INVALID', `sim: ${unknownOption}: expected one of ${optionNames.join(', ')}`);
  return {
    seed: parseNumberOption(options, 'seed', 1),
    snrDb: parseNumberOption(options, 'snr', 20),
    dopplerHz: parseNumberOption(options, 'speed', 1) / wavelengthMetres,
  };
};

/** Computes the seed of a link with FNV-1a. It is the same at both ends. */
const linkSeed = (seed: number, device: string, validator: string): number => {
  let hash = 0x811c9dc5;
  for (const character of `${seed} ${device} ${validator}`)
    hash = Math.imul(hash ^ character.charCodeAt(0), 0x01000193) >>> 0;
  return hash;
};

/** @throws SourceError if `source` has an unknown or malformed option */
export const createSimulatedRadio = ({ source, mac: ownMac, pilots }: SimulatedRadioOptions): CsiSource => {
  const { seed, ...channel } = parseChannelSettings(source);
  const counts: CaptureCounts = { bytes: 0, frames: 0, others: 0, damaged: {} };
  const channelEnds = new Map<string, ChannelEnd>();
  const channelEndFor = ({ mac, isDevice }: SimulatedPeer): ChannelEnd => {
    const device = isDevice ? mac : ownMac;
    const validator = isDevice ? ownMac : mac;
    const link = createChannel({ seed: linkSeed(seed, device, validator), ...channel });
    return isDevice ? link.validator : link.device;
  };
  return {
    format: 'iq',
    counts,
    async *frames(signal) {
      while (!signal.aborted) {
        const { timesMs, peers } = await pilots(signal);
        for (const timeMs of timesMs)
          for (const peer of peers) {
            const channelEnd = channelEnds.get(peer.mac) ?? channelEndFor(peer);
            channelEnds.set(peer.mac, channelEnd);
            counts.frames++;
            // These frames are never buffered, and their simulated times do not follow corrections of the clock.
            yield { ...channelEnd.frameAt(timeMs), sender: peer.mac, timeUs: undefined };
          }
      }
    },
    close: async () => {},
  };
};
