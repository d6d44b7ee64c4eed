/**
 * Ends the process after a system has failed unobserved, like Node after an unhandled rejection. An open listener would
 * otherwise keep a process without actors alive, and its process manager would never restart it.
 */
import { plain, toSingleLine } from '../../protocol/text.ts';
import { settlesWithin } from '../../timing/waiting.ts';
import { createClock } from '../clock/clock.ts';
import { withoutSecrets } from '../observability/log/redact.ts';

/** How long the application has to read `exited`, and to finish the responses and log writes that are under way. */
const failureGraceMs = 3_000;
/** The timeout for pending output, whose reader may have stalled. */
const flushTimeoutMs = 5_000;

/** The global under which Jest and Vitest register their matchers. */
const matchersKey = Symbol.for('$$jest-matchers-object');

/**
 * Whether a test runner is running tests in this very process, where an exit would discard the remaining tests.
 * Environment variables cannot tell, because a service that a test starts inherits them.
 */
const isInTestRunner = (): boolean => {
  const hasGlobalSuites = ['describe', 'it'].every((name) => typeof Reflect.get(global, name) === 'function');
  const { moduleLoadList = [] } = process as { readonly moduleLoadList?: readonly string[] };
  return matchersKey in global || hasGlobalSuites || moduleLoadList.includes('NativeModule test');
};

/** `process.exit` discards output that is still waiting for a full pipe. */
const flushOutput = async (): Promise<void> => {
  const streams = [process.stdout, process.stderr].filter(({ writableLength }) => writableLength > 0);
  const writes = streams.map((stream) => new Promise((resolve) => stream.write('', resolve)));
  await settlesWithin(createClock(), flushTimeoutMs, Promise.all(writes));
};

export interface FailedSystem {
  /** Says which tree failed, and why. */
  readonly description: string;
  /** Whether the application has taken control since the failure. */
  readonly isHandled: () => boolean;
  /** Gracefully stops the other systems in this process. */
  readonly stopOthers: () => Promise<unknown>;
}

/** Exits with a failure code after a grace period, unless the process exits by itself or the failure is handled. */
export const exitAfterFailure = ({ description, isHandled, stopOthers }: FailedSystem): void => {
  const exit = async (): Promise<void> => {
    if (isHandled() || isInTestRunner()) return;
    process.stderr.write(
      `isochron: ${plain(toSingleLine(withoutSecrets(description)))}. The process is exiting; to handle this failure yourself, read \`system.exited\`\n`,
    );
    await stopOthers();
    await flushOutput();
    process.exit(process.exitCode || 1);
  };
  // biome-ignore lint/style/noRestrictedGlobals: a clock's timer would keep an otherwise finished process alive
  setTimeout(() => void exit(), failureGraceMs).unref();
};
