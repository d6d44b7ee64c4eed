/** Compares the rate at which a live source delivers samples with the rate that it is configured for. */
import type { SampleBlock, SourceClock } from '../ports.ts';

/** The minimum length of a measurement. Each one begins and ends with an arrival, so buffering does not distort it. */
const intervalMs = 2_000;
/** This many consecutive measurements must agree, so that a pause and the backlog after it are not reported. */
const intervalsMin = 3;
/** The smallest ratio that is reported. A wrong sample type changes the rate by a factor of at least 2. */
const ratioMin = 1.5;

const formatRate = (rateHz: number): string => `${Number((rateHz / 1e6).toPrecision(2))} million`;

export class RateCheck {
  readonly #clock: SourceClock;
  #start: { readonly timeMs: number; readonly sample: number } | undefined;
  #lastArrivalMs = 0;
  #configuredHz = 0;
  /** The latest measurements, oldest first. */
  #measuredHz: readonly number[] = [];

  constructor(clock: SourceClock) {
    this.#clock = clock;
  }

  addBlock({ firstSample: sample, rateHz }: Pick<SampleBlock, 'firstSample' | 'rateHz'>): void {
    const timeMs = this.#clock.elapsed();
    this.#lastArrivalMs = timeMs;
    this.#configuredHz = rateHz;
    this.#start ??= { timeMs, sample };
    const elapsedMs = timeMs - this.#start.timeMs;
    if (elapsedMs < intervalMs) return;
    this.#measuredHz = [...this.#measuredHz, (1_000 * (sample - this.#start.sample)) / elapsedMs].slice(-intervalsMin);
    this.#start = { timeMs, sample };
  }

  /** Describes a persistent mismatch. A source that has stopped has no rate, and is reported by its reader. */
  get problem(): string | undefined {
    const measuredHz = this.#measuredHz;
    if (measuredHz.length < intervalsMin || this.#clock.elapsed() - this.#lastArrivalMs > intervalMs) return undefined;
    const isSlow = Math.max(...measuredHz) * ratioMin < this.#configuredHz;
    const isFast = Math.min(...measuredHz) > ratioMin * this.#configuredHz;
    if (!isSlow && !isFast) return undefined;
    const meanHz = measuredHz.reduce((sum, rateHz) => sum + rateHz, 0) / intervalsMin;
    const mismatch = `about ${formatRate(meanHz)} samples arrive per second, but the configured rate is ${formatRate(this.#configuredHz)}`;
    const advice = isSlow ? 'that the machine keeps up' : 'that the writer runs in real time';
    return `${mismatch}; check the source's rate and type, and ${advice}`;
  }
}
