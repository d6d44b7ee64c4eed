/**
 * The live table of `up`, with the latest events below it. It is redrawn more often than the nodes are polled. In
 * between, phases are computed from the clock, so that the bars move smoothly.
 */
import type { ClusterView } from '../../cluster/status/view.ts';
import { changesBetween } from '../../cluster/status/viewChanges.ts';
import { errorText } from '../../protocol/errors.ts';
import type { Clock } from '../../timing/clock.ts';
import { every, sleepUnlessAborted } from '../../timing/waiting.ts';
import type { Paint } from '../output.ts';
import { inlineScreen, type Screen, type TerminalStream } from '../terminal.ts';
import { timeText } from '../times.ts';
import { clusterTable, healthLine } from './cluster.ts';
import { plain } from './text.ts';

const drawIntervalMs = 250;
const pollIntervalMs = 500;
/** Maximum number of events shown. A short terminal shows fewer. */
const eventsMax = 6;

interface LiveTableOptions {
  /** The output stream, which must be a terminal. */
  readonly out: TerminalStream;
  readonly paint: Paint;
  readonly clock: Clock;
  /** Polls the cluster. If it fails, the error is shown and polling continues. */
  readonly gather: () => Promise<ClusterView>;
}

export class LiveTable {
  readonly #options: LiveTableOptions;
  readonly #abort = new AbortController();
  #screen: Screen | undefined;
  #view: ClusterView | undefined;
  #errorMessage: string | undefined;
  /** The latest events, newest last. */
  #events: readonly { readonly atMs: number; readonly text: string }[] = [];

  constructor(options: LiveTableOptions) {
    this.#options = options;
  }

  start(): void {
    const { clock, out } = this.#options;
    const { signal } = this.#abort;
    if (this.#screen !== undefined || signal.aborted) return;
    this.#screen = inlineScreen(out);
    void this.#pollRepeatedly(signal);
    this.#draw();
    every(clock, drawIntervalMs, () => this.#draw(), signal);
  }

  /**
   * Draws a final frame and restores the cursor, so that later output appears below the table. It is safe to call
   * twice.
   */
  stop(): void {
    if (this.#abort.signal.aborted) return;
    this.#abort.abort();
    this.#draw();
    this.#screen?.close();
  }

  /** Adds lines to the events below the table. */
  addEvents(...texts: readonly string[]): void {
    const atMs = this.#options.clock.now();
    this.#events = [...this.#events, ...texts.map((text) => ({ atMs, text }))].slice(-eventsMax);
  }

  async #pollRepeatedly(signal: AbortSignal): Promise<void> {
    const { clock, gather } = this.#options;
    while (!signal.aborted) {
      try {
        const view = await gather();
        if (this.#view !== undefined) this.addEvents(...changesBetween(this.#view, view));
        this.#view = view;
        this.#errorMessage = undefined;
      } catch (error) {
        // The error is logged as one event, and stays above the table until the nodes respond again.
        if (this.#errorMessage === undefined) this.addEvents(errorText(error));
        this.#errorMessage = errorText(error);
      }
      await sleepUnlessAborted(clock, pollIntervalMs, signal);
    }
  }

  #draw(): void {
    const screen = this.#screen;
    if (screen === undefined) return;
    const { paint, clock } = this.#options;
    const view = this.#view;
    if (view === undefined) {
      screen.draw([paint('dim', 'waiting for the nodes …')]);
      return;
    }
    const table = clusterTable(view, { paint, width: screen.width, nowMs: clock.now() });
    const health = this.#errorMessage === undefined ? healthLine(view, paint) : paint('red', plain(this.#errorMessage));
    const lines = [health, ...table];
    const freeRows = Math.max(0, screen.height - lines.length - 1);
    const events = this.#events
      .slice(Math.max(0, this.#events.length - freeRows))
      .map(({ atMs, text }) => `${paint('dim', timeText(atMs).slice(0, 'HH:MM:SS'.length))}  ${plain(text)}`);
    screen.draw(events.length === 0 ? lines : [...lines, '', ...events]);
  }
}
