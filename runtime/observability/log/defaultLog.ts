/**
 * The logger of an application that has not configured one. It writes each warning and error to standard error as a
 * sentence, unless the event table marks it as quiet. The first line about each distinct error is followed by its stack.
 */
import { writeSync } from 'node:fs';
import { plain, toSingleLine } from '../../../protocol/text.ts';
import type { Clock } from '../../../timing/clock.ts';
import { formatSentence, type LogEvent } from '../../world/logEvent.ts';
import type { Log, LogFields } from '../../world/world.ts';
import { logEventSections } from './events/index.ts';
import { toLogField, withoutSecrets } from './redact.ts';

const eventsByName: ReadonlyMap<string, LogEvent> = new Map(
  Object.values(logEventSections).flatMap((events) => Object.entries<LogEvent>(events)),
);

/** Maximum number of lines per period. Further lines would only bury the first ones. */
const linesMax = 20;
const periodMs = 10_000;
/** How long an identical line is omitted, for events that every retry logs again. */
const repeatAfterMs = 600_000;
/** Maximum number of different errors per period that are written although `linesMax` has been reached. */
const extraErrorsMax = 20;
const rememberedLinesMax = 1_000;
const stderrFd = 2;

/**
 * Writes synchronously, because the process may be about to exit. If standard error is closed or full, the line is
 * lost.
 */
const writeToStderr = (line: string): void => {
  try {
    writeSync(stderrFd, `isochron: ${line}\n`);
  } catch {
    // There is nowhere left to report that standard error cannot be written.
  }
};

/** Adds a text to a bounded set. Returns false if it was already there. */
const remember = (texts: Set<string>, text: string): boolean => {
  if (texts.has(text)) return false;
  if (texts.size >= rememberedLinesMax) texts.clear();
  texts.add(text);
  return true;
};

/** The error that a line reports. `readStack` is called only if the line is written, because it may be slow. */
interface LoggedError {
  readonly text: string;
  readonly readStack: () => unknown;
}

/** Limits the number of lines written per period. */
class RateLimitedWriter {
  readonly #clock: Pick<Clock, 'elapsed'>;
  readonly #write: (line: string) => void;
  readonly #advice: string;
  /** When each line of an event that repeats was last written. */
  readonly #writtenAtMs = new Map<string, number>();
  /** The events that have been written in this period. */
  readonly #actions = new Set<string>();
  readonly #writtenErrors = new Set<string>();
  readonly #writtenStacks = new Set<string>();
  #extraErrorCount = 0;
  #periodStartMs = -Infinity;
  #lineCount = 0;
  #isSuppressing = false;

  constructor(clock: Pick<Clock, 'elapsed'>, write: (line: string) => void, advice: string) {
    this.#clock = clock;
    this.#write = write;
    this.#advice = advice;
  }

  add(action: string, line: string, isRepeating: boolean, error?: LoggedError): void {
    const nowMs = this.#clock.elapsed();
    if (isRepeating && nowMs - (this.#writtenAtMs.get(line) ?? -Infinity) < repeatAfterMs) return;
    if (!this.#admit(action, nowMs, error)) return;
    if (this.#writtenAtMs.size >= rememberedLinesMax) this.#writtenAtMs.clear();
    if (isRepeating) this.#writtenAtMs.set(line, nowMs);
    this.#write(plain(toSingleLine(withoutSecrets(line))));
    if (error !== undefined) this.#writeStackOnce(error);
  }

  #writeStackOnce({ text, readStack }: LoggedError): void {
    remember(this.#writtenErrors, text);
    const field = readStack();
    if (typeof field !== 'string') return;
    const stack = withoutSecrets(String(toLogField(field)));
    if (remember(this.#writtenStacks, stack)) for (const line of stack.split('\n')) this.#write(`  ${plain(line)}`);
  }

  /** A new kind of event or a new error is admitted beyond the limit, so that a flood of one cannot hide another. */
  #admit(action: string, nowMs: number, error: LoggedError | undefined): boolean {
    if (nowMs - this.#periodStartMs > periodMs) {
      this.#periodStartMs = nowMs;
      this.#lineCount = 0;
      this.#extraErrorCount = 0;
      this.#isSuppressing = false;
      this.#actions.clear();
    }
    const isFirst = eventsByName.has(action) && !this.#actions.has(action);
    if (isFirst) this.#actions.add(action);
    if (++this.#lineCount <= linesMax || isFirst) return true;
    const isNewError = error !== undefined && !this.#writtenErrors.has(error.text);
    if (isNewError && ++this.#extraErrorCount <= extraErrorsMax) return true;
    if (!this.#isSuppressing) this.#write(`further failures are suppressed; ${this.#advice}`);
    this.#isSuppressing = true;
    return false;
  }
}

/** Describes an event that has no sentence or lacks its fields, such as an application's own event. */
const listFields = (action: string, fields: LogFields): string => {
  const entries = Object.entries(fields).flatMap(([name, value]) =>
    value === undefined ? [] : [[name, toLogField(value)]],
  );
  // Secrets are recognised by their field names only in JSON.
  return entries.length === 0 ? action : `${action} ${JSON.stringify(Object.fromEntries(entries))}`;
};

/** Returns the suffix for the summary of a burst (logBurst.ts). A single repeat reads like any other event. */
const describeRepeats = ({ repeated, durationMs }: LogFields): string =>
  Number(repeated) > 1 ? ` (the latest of ${repeated} similar events within ${durationMs} ms)` : '';

/** Copies the other fields without reading `stack`, which may be a getter. */
const withoutStack = (fields: LogFields = {}): LogFields =>
  Object.fromEntries(Object.keys(fields).flatMap((name) => (name === 'stack' ? [] : [[name, fields[name]]])));

/** It is a class so that its methods are shared, because every actor has a child logger. */
class DefaultLog implements Log {
  readonly #writer: RateLimitedWriter;
  readonly #bindings: LogFields;

  constructor(writer: RateLimitedWriter, bindings: LogFields) {
    this.#writer = writer;
    this.#bindings = bindings;
  }

  debug(): void {}

  info(): void {}

  warn(action: string, ownFields?: LogFields): void {
    const event = eventsByName.get(action);
    if (event?.quiet !== undefined) return;
    const hasStack = event?.fields?.includes('stack') === true;
    const fields = { ...this.#bindings, ...(hasStack ? withoutStack(ownFields) : ownFields) };
    const error = hasStack
      ? { text: String(fields.reason ?? fields.error), readStack: () => ownFields?.stack }
      : undefined;
    const sentence = event && formatSentence(event.sentence, fields);
    const line = sentence === undefined ? listFields(action, fields) : sentence + describeRepeats(fields);
    this.#writer.add(action, line, event?.repeats === true, error);
  }

  error(action: string, fields?: LogFields): void {
    this.warn(action, fields);
  }

  child(fields: LogFields): Log {
    return new DefaultLog(this.#writer, { ...this.#bindings, ...fields });
  }
}

/**
 * @param write receives each line, without secrets or control characters
 * @param advice tells the user where to find the lines that the rate limit suppresses
 */
export const createDefaultLog = (
  clock: Pick<Clock, 'elapsed'>,
  write = writeToStderr,
  advice = 'use createSystem({ log }) to see them all',
): Log => new DefaultLog(new RateLimitedWriter(clock, write, advice), {});
