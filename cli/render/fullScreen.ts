/** Runs a view that fills the terminal, and decodes the keys that the user presses. */

import type { Context } from '../context.ts';
import { type ExitCode, exitCodes } from '../exitCodes.ts';
import { alternateScreen, type Screen } from '../terminal.ts';

const ctrlC = '\u0003';

/** A full-screen view that handles key presses. */
export interface FullScreen {
  readonly onKey: (key: string) => void;
  /** Keeps the view up to date, and resolves when the user quits. */
  readonly run: () => Promise<void>;
}

/** Runs a full-screen view until `quitController` is aborted by the view, by Ctrl-C or by a signal. */
export const runFullScreen = async (
  { onExit, output, signal, stdin }: Context,
  createView: (screen: Screen, quitController: AbortController) => FullScreen,
): Promise<ExitCode> => {
  const screen = alternateScreen(output);
  onExit(() => screen.close());
  const quitController = new AbortController();
  signal.addEventListener('abort', () => quitController.abort(), { once: true });
  let exitCode: ExitCode = exitCodes.ok;
  const { onKey, run } = createView(screen, quitController);
  const stopListening = listenForKeys(stdin, (key) => {
    if (key !== ctrlC) return onKey(key);
    exitCode = exitCodes.interrupted;
    quitController.abort();
  });
  onExit(stopListening);
  await run();
  screen.close();
  stopListening();
  return exitCode;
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
    // Wait for the sequence's final character, which follows its parameters (digits and semicolons).
    if (sequence.length < 3 || /[\d;]/.test(character)) return;
    const name = character === '~' ? tildeKeys[sequence.slice(2, -1)] : arrowKeys[character];
    sequence = '';
    if (name !== undefined) onKey(name);
  };
};
