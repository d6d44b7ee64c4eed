/** A fake radio in virtual time, with injectable faults. */

import { createChannel } from '../../../hardware/channel.ts';
import { type CsiFrame, type CsiSource, SourceError } from '../../../hardware/index.ts';
import type { CaptureCounts } from '../../../hardware/ports.ts';
import type { NodeClock } from '../../../runtime/clock/virtualClock.ts';
import { delay } from '../../../timing/waiting.ts';

export type Fault =
  | 'none'
  | 'unplugged'
  | 'silent'
  | 'rare'
  | 'gap'
  | 'noise'
  | 'clipping'
  | 'deadAntenna'
  | 'oneAntennaLess'
  | 'oneAntennaMore'
  | 'bug';

/** Interval between pilots. */
const everyMs = 10;
/** A pilot interval so long that a window has too few frames to average. */
const rareMs = 90;

export class TestRadio {
  fault: Fault = 'none';
  /** If set, frames have this training pattern match instead of a sender, as frames from samples do. */
  pattern: number | undefined;
  /** Whether frames come from the Intel 5300 tool, whose injected packets have a fixed sender address. */
  isInjected = false;
  opened = 0;
  readonly #clock: () => NodeClock;
  readonly #channel = createChannel({ seed: 3 }).validator;
  readonly #sender: string;

  /** @param sender the sender's MAC address in hex */
  constructor(clock: () => NodeClock, sender: string) {
    this.#clock = clock;
    this.#sender = sender;
  }

  readonly open = async (): Promise<CsiSource> => {
    if (this.fault === 'unplugged') throw new SourceError('SOURCE_UNREACHABLE', 'there is no such device');
    this.opened++;
    const counts: CaptureCounts = { bytes: 0, frames: 0, others: 0, damaged: {} };
    return { format: 'iq', counts, frames: (signal) => this.#frames(counts, signal), close: async () => {} };
  };

  async *#frames(counts: CaptureCounts, signal: AbortSignal): AsyncGenerator<CsiFrame, void> {
    const clock = this.#clock();
    while (!signal.aborted) {
      await delay(clock, this.fault === 'rare' ? rareMs : everyMs, signal);
      if (this.fault === 'unplugged') throw new SourceError('SOURCE_CLOSED', 'it hung up');
      if (this.fault === 'bug') throw new TypeError('undefined is not a function');
      if (this.fault === 'gap') counts.damaged.gap = (counts.damaged.gap ?? 0) + 1;
      if (this.fault === 'silent') continue;
      counts.frames++;
      const frame = this.#channel.frameAt(clock.elapsed());
      if (this.isInjected) {
        yield this.#applyFault({ ...frame, format: 'intel5300', sender: '0016ea123456' });
        continue;
      }
      const hasSender = this.pattern === undefined;
      yield this.#applyFault(
        hasSender ? { ...frame, sender: this.#sender } : { ...frame, details: { pattern: this.pattern ?? 0 } },
      );
    }
  }

  #applyFault(frame: CsiFrame): CsiFrame {
    const { csi, receivers } = frame;
    const valuesPerAntenna = csi.length / receivers;
    if (this.fault === 'noise') return { ...frame, snrDb: 1 };
    if (this.fault === 'clipping') return { ...frame, details: { ...frame.details, clipped: 1 } };
    if (this.fault === 'deadAntenna')
      return { ...frame, csi: csi.map((value, i) => (i < valuesPerAntenna ? value : value / 1_000)) };
    if (this.fault === 'oneAntennaLess')
      return { ...frame, receivers: receivers - 1, csi: csi.subarray(0, valuesPerAntenna) };
    if (this.fault === 'oneAntennaMore')
      return { ...frame, receivers: receivers + 1, csi: Float64Array.of(...csi, ...csi.subarray(0, valuesPerAntenna)) };
    return frame;
  }
}
