/**
 * Formats a thrown value for the person who must fix it: the error's name and message, the application's stack frames,
 * and its causes. Logs, exit reasons and dead letters all carry this one text.
 */
import { errorText, IsochronError } from '../../protocol/errors.ts';
import { extendsErrorClass, isError } from '../../protocol/valueTypes.ts';
import { withoutSecrets } from '../observability/log/redact.ts';

const framesMax = 10;
const framesOfCauseMax = 3;
/** Maximum number of causes. It also bounds the members of an `AggregateError`. */
const causesMax = 5;
const lineCharsMax = 300;
/** The stack is stored with each dead letter, and must fit into one log field. */
const stackCharsMax = 2_000;

const framePattern = /^\s+at \S/;
const nodeFramePattern = /[( ]node:|\((?:<anonymous>|index \d+)\)$/;
const dependencyFramePattern = /[/\\]node_modules[/\\]/;
const xstateFramePattern = /[/\\]node_modules[/\\]xstate[/\\]/;

/** Matches this file's own frame, in the source or in the built package. */
const ownFramePattern = /(?:\(|at )([^(\n]*[/\\](?:runtime(?=[/\\]core[/\\]errorStack)|dist(?=[/\\]chunks[/\\]\d+-)))/;

/**
 * The folder of the runtime's own code, which is outside `node_modules` in a checkout or a linked package. It is read
 * from a stack, so that source maps and loaders affect it as they affect other frames. It is undefined in a bundle.
 */
const runtimeFolder = ownFramePattern.exec(String(new Error('locate').stack).split('\n')[1] ?? '')?.[1];

const isRuntimeFrame = (frame: string): boolean => runtimeFolder !== undefined && frame.includes(runtimeFolder);

/** Some libraries throw plain objects that have the fields of an error. */
interface ErrorLike {
  readonly name?: unknown;
  readonly message: string;
  readonly stack?: unknown;
  readonly code?: unknown;
  readonly cause?: unknown;
  readonly errors?: unknown;
}

const isErrorLike = (value: unknown): value is ErrorLike =>
  typeof value === 'object' && value !== null && typeof (value as Partial<ErrorLike>).message === 'string';

/** The text is redacted first, because a truncated secret would not be recognised. */
const toLine = (text: string): string => {
  const line = withoutSecrets(text).replace(/\s+/g, ' ').trim();
  return line.length > lineCharsMax ? `${line.slice(0, lineCharsMax)}…` : line;
};

const rawHeadingOf = (error: unknown): string => {
  if (!isErrorLike(error)) return errorText(error);
  const { name, message, code } = error;
  // A subclass that does not set `name` inherits 'Error', so its class name says more.
  const className = isError(error) && name === 'Error' ? error.constructor.name : '';
  const hasCode = typeof code === 'number' || (typeof code === 'string' && !message.includes(code));
  const codeText = hasCode ? ` [${code}]` : '';
  const label = className || (typeof name === 'string' && name) || 'Error';
  return `${label}${codeText}${message === '' ? '' : `: ${message}`}`;
};

const headingOf = (error: unknown): string => toLine(rawHeadingOf(error));

/** Returns the application's frames. If there are none, it returns the frames that best locate the error. */
const selectFrames = (error: ErrorLike): readonly string[] => {
  const { stack, message } = error;
  if (typeof stack !== 'string') return [];
  // The message may itself contain lines that look like frames, such as the output of a subprocess.
  const messageIndex = message.includes('\n') ? stack.indexOf(message) : -1;
  const lines = (messageIndex < 0 ? stack : stack.slice(messageIndex + message.length)).split('\n');
  const frames = lines.filter((line) => framePattern.test(line) && !nodeFramePattern.test(line));
  const foreignFrames = frames.filter((frame) => !isRuntimeFrame(frame) && !xstateFramePattern.test(frame));
  const applicationFrames = foreignFrames.filter((frame) => !dependencyFramePattern.test(frame));
  if (applicationFrames.length > 0) return applicationFrames;
  // The runtime's own errors explain themselves. Any other error comes from a dependency, from a bug in the runtime, or
  // from an application that is installed in `node_modules`.
  return foreignFrames.length > 0 || error instanceof IsochronError ? foreignFrames : frames;
};

const frameLinesOf = (error: unknown, countMax: number): readonly string[] =>
  (isErrorLike(error) ? selectFrames(error) : []).slice(0, countMax).map((frame) => `    ${toLine(frame)}`);

/** Returns the error, followed by its causes and the members of aggregate errors. Each appears once, even in a cycle. */
const withCauses = (error: unknown): readonly unknown[] => {
  const chain = new Set([error]);
  for (const link of chain) {
    if (!isErrorLike(link)) continue;
    const members = extendsErrorClass(link, 'AggregateError') && Array.isArray(link.errors) ? link.errors : [];
    for (const cause of [link.cause, ...members.slice(0, causesMax)])
      if (cause !== undefined && cause !== null && chain.size <= causesMax) chain.add(cause);
  }
  return [...chain];
};

const formatChain = (chain: readonly unknown[]): string => {
  const sections = chain.map((link, index) =>
    index === 0
      ? [headingOf(link), ...frameLinesOf(link, framesMax)]
      : [`Caused by: ${headingOf(link)}`, ...frameLinesOf(link, framesOfCauseMax)],
  );
  const join = (): string => sections.flat().join('\n');
  // Drop frames from the longest section, because every cause matters more than the outer frames.
  while (join().length > stackCharsMax) sections.reduce((a, b) => (b.length > a.length ? b : a)).pop();
  return join();
};

/** The last stack that was formatted. A crash loop throws the same error again and again. */
let lastStack = { rawText: '', text: '' };

const formatError = (error: unknown): string => {
  // An error such as `WorkerDiedError` only reports the crash of another thread or process.
  const exitStack = error instanceof IsochronError && (error as { reason?: { stack?: unknown } }).reason?.stack;
  if (typeof exitStack === 'string') return exitStack;
  if (!isErrorLike(error)) return `A value that is not an Error was thrown, so it has no stack: ${headingOf(error)}`;
  const chain = withCauses(error);
  const rawText = chain.map((link) => `${rawHeadingOf(link)}\n${isErrorLike(link) && link.stack}`).join('\n');
  if (rawText !== lastStack.rawText) lastStack = { rawText, text: formatChain(chain) };
  return lastStack.text;
};

/** Returns the redacted stack of any thrown value. It never throws. */
export const errorStack = (error: unknown): string => {
  try {
    return formatError(error);
  } catch {
    // User code can throw anything, including a proxy or an object whose getters throw.
    return 'A value that cannot be read was thrown';
  }
};

/** Returns the name of the error that a stack describes. */
export const errorNameOf = (stack: string | undefined): string =>
  /^([\w$]+)(?: \[|:|\n|$)/.exec(stack ?? '')?.[1] ?? 'Error';

/**
 * Gives `target` a `stack` that is not enumerable, like that of an `Error`, so that serialising the object does not
 * disclose it. Formatting a stack is a large part of a restart's cost, so `format` runs only at the first read.
 */
export const withLazyStack = <T extends object>(
  target: T,
  format: () => string | undefined,
): T & { readonly stack?: string | undefined } => {
  let pendingFormat: typeof format | undefined = format;
  let stack: string | undefined;
  const get = (): string | undefined => {
    if (pendingFormat !== undefined) stack = pendingFormat();
    pendingFormat = undefined;
    return stack;
  };
  return Object.defineProperty(target, 'stack', { get, configurable: true });
};
