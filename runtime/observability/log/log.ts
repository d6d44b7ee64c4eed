/**
 * Structured logging with pino: one JSON object per line, with `level`, `time`, `node`, `action` and flat fields.
 * Timestamps come from the injected clock, so two runs of a simulation write identical lines. Logging never throws: a
 * full disk or a closed pipe only loses lines. An application without a logger gets the one in defaultLog.ts.
 */
import type pino from 'pino';
import type { Clock } from '../../../timing/clock.ts';
import { checkOptions } from '../../options/check.ts';
import { optionTable } from '../../options/table.ts';
import type { Log, LogFields } from '../../world/world.ts';
import { loadPino } from './loadPino.cjs';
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
  const createLogger = loadPino();
  const sink = openLogSink(destination, clock, onError);
  const logger = createLogger(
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
