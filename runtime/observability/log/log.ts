/**
 * Structured logging with pino: one JSON object per line, with `level`, `time`, `node`, `action` and flat fields.
 * Timestamps come from the injected clock, so two runs of a simulation write identical lines. Logging never throws: a
 * full disk or a closed pipe only loses lines. An application without a logger gets a minimal one that reports
 * failures.
 */
import { writeSync } from 'node:fs';
import pino from 'pino';
import { plain, toSingleLine } from '../../../protocol/text.ts';
import type { Clock } from '../../../timing/clock.ts';
import { checkOptions } from '../../options/check.ts';
import { optionTable } from '../../options/table.ts';
import type { Log, LogFields } from '../../world/world.ts';
import { type LogDestination, type LogErrorHandler, openLogSink } from './logSinks.ts';
import { toLogField, withoutSecrets } from './redact.ts';

export const logThresholds = ['debug', 'info', 'warn', 'error', 'silent'] as const;
export type LogLevel = (typeof logThresholds)[number];

/** The reserved field names. A caller's field with such a name gets a trailing underscore. */
const reservedFields: ReadonlySet<string> = new Set(['level', 'time', 'node', 'action']);

interface LogOptions {
  /** This node's name. */
  readonly node: string;
  /** Provides the timestamp of each line. */
  readonly clock: Pick<Clock, 'now' | 'soon'>;
  /** The lowest level that is written. Default: `info`. */
  readonly level?: LogLevel;
  /** A stream, or the path of a file to append to. Default: standard output. */
  readonly destination?: LogDestination | string;
  /** Called when lines could not be written and were lost. */
  readonly onError?: LogErrorHandler;
  /** Called with every line, as it is written. */
  readonly onLine?: (line: string) => void;
}

/** A logger that owns its destination. */
export interface NodeLog extends Log {
  /** Writes buffered lines synchronously. A stream supplied by the caller may buffer them further. */
  flush(): void;
  /** Flushes, and closes the file if this logger opened it. Later lines are discarded. */
  close(): void;
}

const noop = (): void => {};

type Level = Exclude<LogLevel, 'silent'>;

class PinoLog implements Log {
  readonly #pino: pino.Logger;
  readonly #bindings: LogFields;

  constructor(logger: pino.Logger, bindings: LogFields) {
    this.#pino = logger;
    this.#bindings = bindings;
  }

  debug(action: string, fields?: LogFields): void {
    this.#write('debug', action, fields);
  }

  info(action: string, fields?: LogFields): void {
    this.#write('info', action, fields);
  }

  warn(action: string, fields?: LogFields): void {
    this.#write('warn', action, fields);
  }

  error(action: string, fields?: LogFields): void {
    this.#write('error', action, fields);
  }

  child(fields: LogFields): Log {
    return new PinoLog(this.#pino, { ...this.#bindings, ...fields });
  }

  #write(level: Level, action: string, fields: LogFields | undefined): void {
    if (!this.#pino.isLevelEnabled(level)) return;
    const line: Record<string, unknown> = { action };
    for (const [name, value] of Object.entries({ ...this.#bindings, ...fields })) {
      if (value !== undefined) line[reservedFields.has(name) ? `${name}_` : name] = toLogField(value);
    }
    this.#pino[level](line);
  }
}

/**
 * Creates a logger that writes one JSON object per line, with secrets redacted. A log file's folder is created if
 * necessary.
 * @throws RangeError for an unknown level; the system error if the file cannot be opened
 */
export const createLog = (options: LogOptions): NodeLog => {
  checkOptions('createLog', options, optionTable.createLog);
  const { node, clock, level = 'info', destination = process.stdout, onError = noop, onLine = noop } = options;
  if (!logThresholds.includes(level))
    throw new RangeError(`log level must be one of ${logThresholds.join(', ')}; got ${String(level)}`);
  const sink = openLogSink(destination, clock, onError);
  const logger = pino(
    {
      level,
      base: { node },
      timestamp: () => `,"time":${Math.floor(clock.now())}`,
      formatters: { level: (label) => ({ level: label }) },
    },
    {
      write: (line: string) => {
        const text = withoutSecrets(line);
        onLine(text);
        sink.write(text);
      },
    },
  );
  return Object.assign(new PinoLog(logger, {}), { flush: () => sink.flush(), close: () => sink.close() });
};

/** A log that writes nothing, for tests and tools. */
export const silentLog: Log = { debug: noop, info: noop, warn: noop, error: noop, child: () => silentLog };

// ── The default logger ──────────────────────────────────────────────────────

const failureMessages: Readonly<Record<string, (fields: LogFields) => string>> = {
  unit_exited: ({ unit, reason, next }) => `${unit} failed: ${reason} (next: ${next})`,
  restore_failed: ({ actor, unit, why }) =>
    `${actor ?? unit} is starting from its initial state, because its saved state could not be used: ${why}`,
  state_waits: ({ unit, why }) =>
    `${unit} is keeping its saved state and waiting for a process that can read it: ${why}. To discard unreadable states, except those written by a later version, set durable: { unreadable: 'restart' }`,
  too_few_shards: ({ unit, shards, processes }) =>
    `${unit}: ${processes} processes share ${shards} shards, so some of them run no actors. Raise the count with: isochron migrate --shards`,
  shard_count_differs: ({ unit, stored, configured }) =>
    `${unit}: the option shards has no effect, because the stored data has ${stored} shards. Change it with: isochron migrate --shards ${configured}`,
  server_clocks_differ: ({ unit, differenceMs }) =>
    `${unit}: the clocks of the NATS servers differ by ${differenceMs} ms, so timers move when a stream changes its leader. Synchronise the servers' clocks`,
  name_shared: ({ unit, other, namespace }) =>
    `${unit}: another service on this server (tree '${other}') has actors with the same name. They are not shared, because this service uses createSystem({ namespace: '${namespace}' })`,
  event_given_up: ({ unit, event }) =>
    `${unit} will not receive the event ${event} again, because its process died while handling it`,
  event_hung: ({ unit, event }) => `${unit} hung on the event ${event}, which is now a dead letter`,
  events_dropped: ({ unit, count }) =>
    `${unit} stopped with ${count} unacknowledged events, which may be lost. Await each send, or give the child a longer shutdown time`,
  events_waiting: ({ unit, reason }) => `${unit} is keeping events that cannot be delivered yet: ${reason}`,
  singleton_state_ambiguous: ({ unit, names }) =>
    `${unit} started afresh, because its store has states under several other system names: ${names}`,
  events_missed: ({ unit, count }) =>
    `a listener of ${unit} fell behind and missed ${count} emitted events. To process every event, send it to a durable actor instead`,
  task_interrupted: ({ unit }) =>
    `${unit} had to stop or move before its task finished. Give its keyed actors a longer shutdown time`,
  runs_here_ignored: ({ unit }) =>
    `${unit} runs its actors in this process despite runsHere: false, because no other process can reach them without the nats option`,
  storage_failed: ({ unit, operation, error }) =>
    `${unit}: the storage operation '${operation}' failed and will be retried: ${error}`,
  storage_lost: ({ unit, error }) => `${unit} refuses the events of the affected actors: ${error}`,
  quorum_lost: ({ server }) =>
    `JetStream cannot commit through the NATS server ${server}, which may be cut off from its cluster. Trying the other servers`,
  state_mismatch: ({ actor, why }) => `${actor} resumes, but its stored state may not match its machine: ${why}`,
  state_recoverable: ({ actor }) =>
    `${actor} has a second saved state, which was set aside and can be restored again. To choose which state to resume from, use durable: { recover: (setAside, current) => … }`,
  child_not_stored: ({ actor, child, why }) =>
    `could not persist the state of ${actor}'s child '${child}', which will start over after a restart: ${why}`,
  work_abandoned: ({ actor, child }) =>
    `${actor} cannot restart its interrupted child '${child}', because the child's logic or input was not stored. The actor stays in its current state, and a dead letter was recorded`,
  output_not_stored: ({ actor, unit, why }) =>
    `${unit ?? actor} has finished, but its result could not be stored: ${why}`,
  workflow_repeats: ({ unit }) =>
    `${unit} has finished and is being restarted, because its restart policy is 'permanent' by default. Use restart: 'transient' to run it once, or restart: 'permanent' to silence this`,
  under_replicated: ({ replicas, reason }) =>
    `JetStream stores some data on only ${replicas} of its servers: ${reason}. Replicas are added as soon as the servers allow it. To accept the count, use createSystem({ nats: { replicas: ${replicas} } })`,
  server_outdated: ({ version, risk, needs }) =>
    `on nats-server ${version}, ${risk}; upgrade the server to version ${needs} or later`,
  store_failed: ({ actor, error }) => `the state of ${actor} could not be stored: ${error}`,
  bus_away: ({ reason = 'the connection was closed' }) =>
    `the NATS server is unreachable; the application resumes when it reconnects: ${reason}`,
  http_request_failed: ({ error }) => `an HTTP request to a keyed actor failed: ${error}`,
  watchdog_failed: ({ unit, error }) =>
    `the watchdog of ${unit} is not working, so a hang may go unnoticed and a slow event may run twice: ${error}`,
  sync_fault: ({ error }) => `the ledger cannot continue: ${error}`,
  callback_failed: ({ callback, error }) => `your callback ${callback} failed: ${error}`,
};

/** Maximum number of lines per period. Further lines would only bury the first ones. */
const linesMax = 20;
const periodMs = 10_000;
const stderrFd = 2;

/**
 * Writes synchronously, because the process may be about to exit. If standard error is closed or full, the line is
 * lost.
 */
const writeLine = (line: string): void => {
  try {
    writeSync(stderrFd, `isochron: ${plain(toSingleLine(withoutSecrets(line)))}\n`);
  } catch {
    // There is nowhere left to report that standard error cannot be written.
  }
};

/** Limits the number of lines written per period. */
class RateLimitedWriter {
  readonly #clock: Pick<Clock, 'elapsed'>;
  readonly #write: (line: string) => void;
  #periodStartMs = -Infinity;
  #lineCount = 0;

  constructor(clock: Pick<Clock, 'elapsed'>, write: (line: string) => void) {
    this.#clock = clock;
    this.#write = write;
  }

  add(line: string): void {
    const nowMs = this.#clock.elapsed();
    if (nowMs - this.#periodStartMs > periodMs) {
      this.#periodStartMs = nowMs;
      this.#lineCount = 0;
    }
    this.#lineCount++;
    if (this.#lineCount <= linesMax) this.#write(line);
    else if (this.#lineCount === linesMax + 1)
      this.#write('further failures are suppressed; use createSystem({ log }) to see them all');
  }
}

/** The default logger. It is a class so that its methods are shared, because every actor has a child logger. */
class FailureLog implements Log {
  readonly #writer: RateLimitedWriter;
  readonly #bindings: LogFields;

  constructor(writer: RateLimitedWriter, bindings: LogFields) {
    this.#writer = writer;
    this.#bindings = bindings;
  }

  debug(): void {}

  info(): void {}

  warn(action: string, fields?: LogFields): void {
    const text = failureMessages[action]?.({ ...this.#bindings, ...fields });
    if (text !== undefined) this.#writer.add(text);
  }

  error(action: string, fields?: LogFields): void {
    this.warn(action, fields);
  }

  child(fields: LogFields): Log {
    return new FailureLog(this.#writer, { ...this.#bindings, ...fields });
  }
}

/**
 * Creates the default logger. It writes a rate-limited line to standard error when an actor fails, a stored state is
 * discarded, the store or a ledger fails, or the NATS server is unreachable. It ignores all other events.
 */
export const createFailureLog = (clock: Pick<Clock, 'elapsed'>, write = writeLine): Log =>
  new FailureLog(new RateLimitedWriter(clock, write), {});
