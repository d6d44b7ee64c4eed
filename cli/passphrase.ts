/** Prompts for a passphrase without echoing it. Scripts set ISOCHRON_PASSPHRASE instead. */
import { createInterface } from 'node:readline';
import { Writable } from 'node:stream';
import { UsageError } from '../cluster/errors.ts';
import type { Context } from './context.ts';

/** Minimum passphrase length. Shorter passphrases are vulnerable to dictionary attacks. */
const passphraseLengthMin = 8;

/**
 * Prompts for an existing passphrase.
 * @throws UsageError if it is empty, or if there is neither a terminal nor ISOCHRON_PASSPHRASE
 */
export const askPassphrase = async (context: Context, fileName: string): Promise<string> => {
  const envPassphrase = context.env.ISOCHRON_PASSPHRASE;
  if (envPassphrase) return envPassphrase;
  if (context.stdin.isTTY !== true)
    throw new UsageError(`${fileName} needs its passphrase: set ISOCHRON_PASSPHRASE, or run this in a terminal`);
  const passphrase = await promptWithoutEcho(context, `Passphrase for ${fileName}: `);
  if (passphrase === '') throw new UsageError('no passphrase was entered');
  return passphrase;
};

/**
 * Prompts twice for a new passphrase. Returns undefined if the user chooses none.
 * @throws UsageError
 */
export const askNewPassphrase = async (context: Context, fileName: string): Promise<string | undefined> => {
  const envPassphrase = context.env.ISOCHRON_PASSPHRASE;
  if (!envPassphrase && context.stdin.isTTY !== true) return undefined;
  const passphrase =
    envPassphrase || (await promptWithoutEcho(context, `New passphrase for ${fileName}, or Enter for none: `));
  if (passphrase === '') return undefined;
  if (passphrase.length < passphraseLengthMin)
    throw new UsageError(`a passphrase needs at least ${passphraseLengthMin} characters`);
  if (!envPassphrase && passphrase !== (await promptWithoutEcho(context, 'Repeat the passphrase: ')))
    throw new UsageError('the passphrases do not match');
  return passphrase;
};

const promptWithoutEcho = async ({ signal, stdin }: Context, question: string): Promise<string> => {
  process.stderr.write(question);
  // In terminal mode, readline echoes input to its output stream, so give it a stream that discards everything.
  const nullStream = new Writable({ write: (_chunk, _encoding, done) => done() });
  const readline = createInterface({ input: stdin, output: nullStream, terminal: true });
  try {
    return await new Promise((resolve) => {
      readline.on('close', () => resolve(''));
      readline.on('SIGINT', () => process.kill(process.pid, 'SIGINT'));
      readline.question('', { signal }, resolve);
    });
  } finally {
    readline.close();
    process.stderr.write('\n');
  }
};
