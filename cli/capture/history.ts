/**
 * Records the amplitudes and phases of one antenna pair over time, downsampled to what an image can show. Consecutive
 * frames are summed into time steps, separately for each tone (OFDM subcarrier).
 */

/**
 * Maximum number of time steps, which exceeds the width of any image. Beyond it, adjacent steps are merged in pairs.
 */
const stepsMax = 2_048;

/** Gaps of up to this many image columns are filled by repeating the previous column. */
const gapFillColumnsMax = 3;

interface TimeStep {
  /** Seconds since the first frame. */
  readonly seconds: number;
  /** The index of the first frame in this step. */
  readonly firstFrame: number;
  frames: number;
  /** Per-tone sums of the amplitudes and unit phase vectors, and the number of values summed. */
  readonly amplitudes: Float32Array;
  readonly cosines: Float32Array;
  readonly sines: Float32Array;
  readonly counts: Float32Array;
}

/** Adds the sums of `source` to `target`, and returns `target`. */
const mergeSteps = (target: TimeStep, source: TimeStep): TimeStep => {
  for (const name of ['amplitudes', 'cosines', 'sines', 'counts'] as const)
    for (const [i, value] of source[name].entries()) target[name][i] = (target[name][i] ?? 0) + value;
  target.frames += source.frames;
  return target;
};

const createStep = (seconds: number, firstFrame: number, toneCount: number): TimeStep => ({
  seconds,
  firstFrame,
  frames: 0,
  amplitudes: new Float32Array(toneCount),
  cosines: new Float32Array(toneCount),
  sines: new Float32Array(toneCount),
  counts: new Float32Array(toneCount),
});

/** Image data by column and tone, with NaN where nothing was measured. */
export interface Raster {
  readonly columns: number;
  readonly amplitudes: Float32Array;
  readonly phases: Float32Array;
}

export class CaptureHistory {
  readonly #toneCount: number;
  #steps: TimeStep[] = [];
  #framesPerStep = 1;
  frames = 0;
  lastSeconds = 0;

  constructor(toneCount: number) {
    this.#toneCount = toneCount;
  }

  /**
   * @param values the amplitudes, with NaN where nothing was measured
   * @param complexValues the values from which the phases are computed
   */
  add(seconds: number, values: ArrayLike<number>, complexValues: ArrayLike<number>): void {
    this.frames++;
    this.lastSeconds = Math.max(this.lastSeconds, seconds);
    let step = this.#steps.at(-1);
    if (step === undefined || step.frames >= this.#framesPerStep) {
      if (this.#steps.length >= stepsMax) this.#halveResolution();
      step = createStep(seconds, this.frames - 1, this.#toneCount);
      this.#steps.push(step);
    }
    step.frames++;
    for (let i = 0; i < this.#toneCount; i++) {
      const value = values[i] ?? Number.NaN;
      if (Number.isNaN(value)) continue;
      const real = complexValues[2 * i] ?? 0;
      const imaginary = complexValues[2 * i + 1] ?? 0;
      const magnitude = Math.hypot(real, imaginary) || 1;
      step.amplitudes[i] = (step.amplitudes[i] ?? 0) + value;
      step.cosines[i] = (step.cosines[i] ?? 0) + real / magnitude;
      step.sines[i] = (step.sines[i] ?? 0) + imaginary / magnitude;
      step.counts[i] = (step.counts[i] ?? 0) + 1;
    }
  }

  #halveResolution(): void {
    this.#framesPerStep *= 2;
    this.#steps = this.#steps.flatMap((step, i, steps) => {
      const next = steps[i + 1];
      return i % 2 === 1 ? [] : [next === undefined ? step : mergeSteps(step, next)];
    });
  }

  /** The end of the time axis, in seconds, or in frames if the device clock does not advance. */
  get timeAxisEnd(): number {
    return this.lastSeconds > 0 ? this.lastSeconds : this.frames;
  }

  /**
   * Resamples the steps into at most `columnsMax` columns of equal duration. Gaps in the capture leave columns empty.
   */
  rasterise(columnsMax: number): Raster {
    const columns = Math.min(columnsMax, this.#steps.length);
    const sums: (TimeStep | undefined)[] = new Array(columns).fill(undefined);
    const columnIndex = ({ seconds, firstFrame }: TimeStep): number =>
      Math.min(columns - 1, Math.floor(((this.lastSeconds > 0 ? seconds : firstFrame) / this.timeAxisEnd) * columns));
    for (const step of this.#steps) {
      const column = columnIndex(step);
      sums[column] = mergeSteps(sums[column] ?? createStep(0, 0, this.#toneCount), step);
    }
    return { columns, ...this.#averageColumns(this.#fillGaps(sums)) };
  }

  /** Fills short gaps by repeating the previous column, because frames arrive irregularly. */
  #fillGaps(sums: readonly (TimeStep | undefined)[]): readonly (TimeStep | undefined)[] {
    let lastFilledColumn = 0;
    return sums.map((sum, column) => {
      if (sum !== undefined) lastFilledColumn = column;
      return column - lastFilledColumn <= gapFillColumnsMax ? sums[lastFilledColumn] : undefined;
    });
  }

  #averageColumns(sums: readonly (TimeStep | undefined)[]): Omit<Raster, 'columns'> {
    const amplitudes = new Float32Array(sums.length * this.#toneCount).fill(Number.NaN);
    const phases = amplitudes.slice();
    for (const [column, step] of sums.entries())
      for (let i = 0; i < this.#toneCount; i++) {
        const count = step?.counts[i] ?? 0;
        if (step === undefined || count === 0) continue;
        amplitudes[column * this.#toneCount + i] = (step.amplitudes[i] ?? 0) / count;
        phases[column * this.#toneCount + i] = Math.atan2(step.sines[i] ?? 0, step.cosines[i] ?? 0);
      }
    return { amplitudes, phases };
  }
}
