/**
 * Screens for live output. A screen redraws a block of lines in place, either inline or on the terminal's alternate
 * screen. Each redraw is a frame.
 */
import { IsochronError } from '../protocol/errors.ts';
import { sleepUnlessAborted } from '../timing/waiting.ts';
import type { Context } from './context.ts';
import { escapeKeepingColours } from './output.ts';
import { clip, displayWidth } from './render/text.ts';

/** The part of a terminal stream that a screen uses. It reads the size at every frame. */
export interface TerminalStream {
  readonly columns?: number | undefined;
  readonly rows?: number | undefined;
  write(text: string): unknown;
}

export interface Screen {
  readonly width: number;
  /** The maximum number of lines in a frame. */
  readonly height: number;
  /** Replaces the block. Lines beyond `height` and columns beyond `width` are cut off. */
  draw(lines: readonly string[]): void;
  /** Prints permanent lines above the block. It has no effect on the alternate screen. */
  print(lines: readonly string[]): void;
  /** Restores the cursor. An inline block keeps its last frame. It is safe to call twice. */
  close(): void;
}

/** The assumed size of a terminal that does not report one. */
const columnsDefault = 80;
const defaultRows = 24;
const controlSequenceIntroducer = '\u001b[';
const hideCursor = `${controlSequenceIntroducer}?25l`;
const showCursor = `${controlSequenceIntroducer}?25h`;
const enterAlternateScreen = `${controlSequenceIntroducer}?1049h`;
const leaveAlternateScreen = `${controlSequenceIntroducer}?1049l`;
const eraseLine = `${controlSequenceIntroducer}K`;
const eraseBelow = `${controlSequenceIntroducer}J`;
const cursorHome = `${controlSequenceIntroducer}H`;

/** Returns the size, or the fallback if it is unknown. Some terminals report an unknown size as 0. */
const sizeOrDefault = (size: number | undefined, fallback: number): number =>
  size === undefined || size <= 0 ? fallback : size;

class BlockScreen implements Screen {
  readonly #stream: TerminalStream;
  readonly #isAlternateScreen: boolean;
  #drawnLines: readonly string[] = [];
  #isClosed = false;

  constructor(stream: TerminalStream, { isAlternateScreen }: { readonly isAlternateScreen: boolean }) {
    this.#stream = stream;
    this.#isAlternateScreen = isAlternateScreen;
    stream.write((isAlternateScreen ? enterAlternateScreen : '') + hideCursor);
  }

  get width(): number {
    return sizeOrDefault(this.#stream.columns, columnsDefault);
  }

  /** One line is reserved for the cursor, because the terminal would otherwise scroll. */
  get height(): number {
    return Math.max(1, sizeOrDefault(this.#stream.rows, defaultRows) - 1);
  }

  draw(lines: readonly string[]): void {
    if (this.#isClosed) return;
    const visibleLines = lines.slice(0, this.height).map((line) => clip(escapeKeepingColours(line), this.width));
    this.#stream.write(
      this.#cursorToTop() + visibleLines.map((line) => this.#terminateLine(line)).join('') + eraseBelow,
    );
    this.#drawnLines = visibleLines;
  }

  print(lines: readonly string[]): void {
    if (this.#isClosed || this.#isAlternateScreen) return;
    const block = this.#drawnLines;
    // The block is erased first, because long lines would wrap into it.
    this.#stream.write(
      `${this.#cursorToTop()}${eraseBelow}${lines.map((line) => `${escapeKeepingColours(line)}\r\n`).join('')}`,
    );
    this.#drawnLines = [];
    this.draw(block);
  }

  close(): void {
    if (this.#isClosed) return;
    this.#isClosed = true;
    this.#stream.write(showCursor + (this.#isAlternateScreen ? leaveAlternateScreen : ''));
  }

  /**
   * Terminates a line, erasing the rest of the row. A full-width line is not erased, because the cursor is still on its
   * last character.
   */
  #terminateLine(line: string): string {
    return displayWidth(line) < this.width ? `${line}${eraseLine}\r\n` : `${line}\r\n`;
  }

  /**
   * Returns the sequence that moves the cursor to the top of the block. It counts wrapped lines, because the terminal
   * may have become narrower since the last frame.
   */
  #cursorToTop(): string {
    if (this.#isAlternateScreen) return cursorHome;
    const rows = this.#drawnLines.reduce(
      (sum, line) => sum + Math.max(1, Math.ceil(displayWidth(line) / this.width)),
      0,
    );
    const rowsUp = Math.min(rows, this.height);
    return rowsUp === 0 ? '\r' : `\r${controlSequenceIntroducer}${rowsUp}A`;
  }
}

/** Creates a screen that redraws a block within the normal output. */
export const inlineScreen = (stream: TerminalStream): Screen => new BlockScreen(stream, { isAlternateScreen: false });

/** Creates a screen that uses the whole terminal. `close` restores the previous content. */
export const alternateScreen = (stream: TerminalStream): Screen => new BlockScreen(stream, { isAlternateScreen: true });

// ── Watch mode ──────────────────────────────────────────────────────────────

export interface WatchedView<View> {
  readonly gather: () => Promise<View>;
  readonly toLines: (view: View) => readonly string[];
  readonly toJson: (view: View) => unknown;
}

/**
 * Shows a view every `intervalMs` until the command is interrupted. On a terminal the view is redrawn in place;
 * otherwise each one is appended. While the server is unreachable, it reports the error and keeps retrying.
 */
export const showRepeatedly = async <View>(
  context: Context,
  intervalMs: number,
  viewSource: WatchedView<View>,
): Promise<void> => {
  const { output, signal, clock } = context;
  output.beginStream();
  const screen = output.interactive ? inlineScreen(output) : undefined;
  if (screen !== undefined) context.onExit(() => screen.close());
  while (!signal.aborted) {
    const view = await viewSource.gather().catch(catchUnreachable);
    if (view instanceof IsochronError) {
      if (screen === undefined) output.warn(view.message);
      else screen.draw([view.message]);
    } else if (screen === undefined) {
      output.result(viewSource.toJson(view), () => viewSource.toLines(view).join('\n'));
    } else {
      screen.draw(viewSource.toLines(view));
    }
    await sleepUnlessAborted(clock, intervalMs, signal);
  }
};

/** Returns the error if the server is unreachable, because it may come back. Any other error is rethrown. */
const catchUnreachable = (error: unknown): IsochronError => {
  if (error instanceof IsochronError && error.code === 'BUS_UNAVAILABLE') return error;
  throw error;
};

export const waitForAbort = (signal: AbortSignal): Promise<void> =>
  new Promise((resolve) => {
    if (signal.aborted) resolve();
    else signal.addEventListener('abort', () => resolve(), { once: true });
  });
