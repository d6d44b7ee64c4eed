/** Terminal interaction: redrawn blocks of lines, key input, confirmation prompts and Ctrl-C. */
import { appendFileSync } from 'node:fs';
import { createInterface } from 'node:readline';
import { Writable } from 'node:stream';
import { UsageError } from '../cluster/errors.ts';
import { IsochronError } from '../protocol/errors.ts';
import { sleepUnlessAborted } from '../timing/waiting.ts';
import type { Context } from './command.ts';
import { type ExitCode, exitCodes } from './exitCodes.ts';
import { escapeKeepingColours } from './output.ts';
import { parseAnswer, readPipedAnswer } from './pipedAnswer.ts';
import { clip, displayWidth, plain } from './render/text.ts';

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
const rowsDefault = 24;
const csi = '\u001b[';
const hideCursor = `${csi}?25l`;
const showCursor = `${csi}?25h`;
const enterAlternate = `${csi}?1049h`;
const leaveAlternate = `${csi}?1049l`;
const eraseLine = `${csi}K`;
const eraseBelow = `${csi}J`;
const cursorHome = `${csi}H`;

/** Returns the size, or the fallback if it is unknown. Some terminals report an unknown size as 0. */
const sizeOrDefault = (size: number | undefined, fallback: number): number =>
  size === undefined || size <= 0 ? fallback : size;

class BlockScreen implements Screen {
  readonly #out: TerminalStream;
  readonly #isAlternateScreen: boolean;
  #drawnLines: readonly string[] = [];
  #closed = false;

  constructor(out: TerminalStream, alternate: boolean) {
    this.#out = out;
    this.#isAlternateScreen = alternate;
    out.write((alternate ? enterAlternate : '') + hideCursor);
  }

  get width(): number {
    return sizeOrDefault(this.#out.columns, columnsDefault);
  }

  /** One line is reserved for the cursor, because the terminal would otherwise scroll. */
  get height(): number {
    return Math.max(1, sizeOrDefault(this.#out.rows, rowsDefault) - 1);
  }

  draw(lines: readonly string[]): void {
    if (this.#closed) return;
    const visibleLines = lines.slice(0, this.height).map((line) => clip(escapeKeepingColours(line), this.width));
    this.#out.write(this.#cursorToTop() + visibleLines.map((line) => this.#terminateLine(line)).join('') + eraseBelow);
    this.#drawnLines = visibleLines;
  }

  print(lines: readonly string[]): void {
    if (this.#closed || this.#isAlternateScreen) return;
    const block = this.#drawnLines;
    // The block is erased first, because long lines would wrap into it.
    this.#out.write(
      `${this.#cursorToTop()}${eraseBelow}${lines.map((line) => `${escapeKeepingColours(line)}\r\n`).join('')}`,
    );
    this.#drawnLines = [];
    this.draw(block);
  }

  close(): void {
    if (this.#closed) return;
    this.#closed = true;
    this.#out.write(showCursor + (this.#isAlternateScreen ? leaveAlternate : ''));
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
    const up = Math.min(rows, this.height);
    return up === 0 ? '\r' : `\r${csi}${up}A`;
  }
}

/** Creates a screen that redraws a block within the normal output. */
export const inlineScreen = (out: TerminalStream): Screen => new BlockScreen(out, false);

/** Creates a screen that uses the whole terminal. `close` restores the previous content. */
export const alternateScreen = (out: TerminalStream): Screen => new BlockScreen(out, true);

// ── Watch mode ──────────────────────────────────────────────────────────────

export interface WatchedView<View> {
  readonly gather: () => Promise<View>;
  readonly linesOf: (view: View) => readonly string[];
  readonly documentOf: (view: View) => unknown;
}

/**
 * Shows a view every `intervalMs` until the command is interrupted. On a terminal the view is redrawn in place;
 * otherwise each one is appended. While the server is unreachable, it reports the error and keeps retrying.
 */
export const showRepeatedly = async <View>(
  context: Context,
  intervalMs: number,
  watched: WatchedView<View>,
): Promise<void> => {
  const { output, signal, clock } = context;
  const screen = output.interactive ? inlineScreen(output) : undefined;
  if (screen !== undefined) context.onExit(() => screen.close());
  while (!signal.aborted) {
    const view = await watched.gather().catch(catchUnreachable);
    if (view instanceof IsochronError) {
      if (screen === undefined) output.warn(view.message);
      else screen.draw([view.message]);
    } else if (screen === undefined) {
      output.result(watched.documentOf(view), () => watched.linesOf(view).join('\n'));
    } else {
      screen.draw(watched.linesOf(view));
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

// ── Confirmation prompts ────────────────────────────────────────────────────

/**
 * Returns the stream for prompts: stderr, or the controlling terminal if stderr is redirected. A prompt written to a
 * log file would make the command appear to hang.
 */
const openPromptStream = (): NodeJS.WritableStream =>
  process.stderr.isTTY
    ? process.stderr
    : new Writable({
        write: (text: Buffer, _encoding, done) => {
          try {
            appendFileSync('/dev/tty', text, { flag: 'r+' });
          } catch {
            // The process has no controlling terminal.
            process.stderr.write(text);
          }
          done();
        },
      });

/**
 * Asks for confirmation whenever stdin is a terminal, even if the output is redirected. Without a terminal, it
 * returns true unless the next line of stdin says no. With `--yes`, stdin is not read.
 */
export const confirm = async (
  context: Context,
  question: string,
  prompts: NodeJS.WritableStream = openPromptStream(),
): Promise<boolean> => {
  const { stdin, globals, signal } = context;
  if (globals.yes) return true;
  if (stdin.isTTY !== true) return (await readPipedAnswer(context)) ?? true;
  // The prompt bypasses `output.message`, which --quiet would suppress.
  const lines = createInterface({ input: stdin, output: prompts });
  try {
    return await new Promise((resolve) => {
      lines.on('close', () => resolve(false));
      lines.on('SIGINT', () => process.kill(process.pid, 'SIGINT'));
      lines.question(`${plain(question)} [y/N] `, { signal }, (answer) => resolve(parseAnswer(answer) === true));
    });
  } finally {
    lines.close();
  }
};

/**
 * Like `confirm`, for a step that can expose or destroy a secret. A script must pass `--yes`.
 * @param risk what the command is about to do, for the error message
 * @throws UsageError without a terminal and without `--yes`
 */
export const confirmRisk = async (context: Context, risk: string, question: string): Promise<boolean> => {
  if (!context.globals.yes && context.stdin.isTTY !== true)
    throw new UsageError(`${risk}; without a terminal it needs --yes`);
  const isConfirmed = await confirm(context, question);
  if (!isConfirmed) context.output.message('cancelled; nothing was changed');
  return isConfirmed;
};

// ── Keys ────────────────────────────────────────────────────────────────────

/** A full-screen view that handles key presses. */
export interface FullScreen {
  readonly onKey: (key: string) => void;
  /** Resolves after `end` has aborted. */
  readonly run: () => Promise<void>;
}

/** Runs a full-screen view until `end` is aborted by the view, by Ctrl-C or by a signal. */
export const runFullScreen = async (
  { onExit, output, signal, stdin }: Context,
  start: (screen: Screen, end: AbortController) => FullScreen,
): Promise<ExitCode> => {
  const screen = alternateScreen(output);
  onExit(() => screen.close());
  const end = new AbortController();
  signal.addEventListener('abort', () => end.abort(), { once: true });
  let code: ExitCode = exitCodes.ok;
  const { onKey, run } = start(screen, end);
  const release = listenForKeys(stdin, (key) => {
    if (key !== '\u0003') return onKey(key);
    code = exitCodes.interrupted;
    end.abort();
  });
  onExit(release);
  await run();
  screen.close();
  release();
  return code;
};

/**
 * Calls `onKey` for each key press in raw mode, until the returned function is called. Arrow, Home, End and page keys
 * are reported by name, and Ctrl-C as `\u0003`. Without a terminal it does nothing.
 */
const listenForKeys = (stdin: Context['stdin'], onKey: (key: string) => void): (() => void) => {
  const terminal = stdin as Context['stdin'] & { setRawMode?(raw: boolean): unknown };
  if (terminal.isTTY !== true || terminal.setRawMode === undefined) return () => {};
  const onCharacter = createKeyDecoder(onKey);
  const onData = (data: Buffer | string): void => {
    for (const character of data.toString()) onCharacter(character);
  };
  terminal.setRawMode(true);
  terminal.resume();
  terminal.on('data', onData);
  return () => {
    terminal.off('data', onData);
    terminal.pause();
    terminal.setRawMode?.(false);
  };
};

const arrowKeys: Readonly<Record<string, string>> = {
  A: 'back',
  B: 'next',
  C: 'next',
  D: 'back',
  H: 'start',
  F: 'end',
};

/** Keys whose escape sequence ends with `~`, by their number. */
const tildeKeys: Readonly<Record<string, string>> = { 1: 'start', 4: 'end', 5: 'pageBack', 6: 'pageNext' };

const escapeKey = '\u001b';

/** Translates escape sequences into key names, and passes other characters through unchanged. */
export const createKeyDecoder = (onKey: (key: string) => void): ((character: string) => void) => {
  let sequence = '';
  return (character) => {
    if (sequence === '' && character !== escapeKey) return onKey(character);
    sequence += character;
    // This is not an escape sequence, so Escape and the next character are separate keys.
    if (sequence.length === 2 && character !== '[' && character !== 'O') {
      sequence = character === escapeKey ? escapeKey : '';
      onKey('escape');
      if (character !== escapeKey) onKey(character);
      return;
    }
    // Parameters (digits and semicolons) come before the final letter.
    if (sequence.length < 3 || /[\d;]/.test(character)) return;
    const name = character === '~' ? tildeKeys[sequence.slice(2, -1)] : arrowKeys[character];
    sequence = '';
    if (name !== undefined) onKey(name);
  };
};
