/** Asks the user to confirm an action, on the terminal or through standard input. */
import { appendFileSync } from 'node:fs';
import { createInterface } from 'node:readline';
import { Writable } from 'node:stream';
import { UsageError } from '../cluster/errors.ts';
import type { Context } from './context.ts';
import { parseAnswer, readPipedAnswer } from './pipedAnswer.ts';
import { plain } from './render/text.ts';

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
            // The process has no controlling terminal, so the prompt falls back to stderr.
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
  promptStream: NodeJS.WritableStream = openPromptStream(),
): Promise<boolean> => {
  const { stdin, globals, signal } = context;
  if (globals.yes) return true;
  if (stdin.isTTY !== true) return (await readPipedAnswer(context)) ?? true;
  // The prompt bypasses `output.message`, which --quiet would suppress.
  const readline = createInterface({ input: stdin, output: promptStream });
  try {
    return await new Promise((resolve) => {
      readline.on('close', () => resolve(false));
      readline.on('SIGINT', () => process.kill(process.pid, 'SIGINT'));
      readline.question(`${plain(question)} [y/N] `, { signal }, (answer) => resolve(parseAnswer(answer) === true));
    });
  } finally {
    readline.close();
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
