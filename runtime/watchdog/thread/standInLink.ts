/**
 * The watchdog thread's own connection to NATS, over which it sends heartbeats and hang reports for a blocked main
 * thread. It is opened in advance, because an overloaded machine may not manage to connect before its peers take over
 * its actors.
 */
import { createRequire } from 'node:module';
import { compileFunction } from 'node:vm';
import { errorText } from '../../../protocol/errors.ts';
import type { connectStandIn, WatchdogConnection } from '../../../storage/jetstream/standIn.ts';
import type { Clock } from '../../../timing/clock.ts';
import { every } from '../../../timing/waiting.ts';

const reconnectMs = 2_000;

let connect: typeof connectStandIn | undefined;

/** Evaluates the bundled NATS client. It requires only built-in modules, so any base path works for `require`. */
const loadConnector = (source: string): typeof connectStandIn => {
  const moduleExports = {} as { readonly connectStandIn: typeof connectStandIn };
  compileFunction(source, ['exports', 'require'])(moduleExports, createRequire(process.execPath));
  return moduleExports.connectStandIn;
};

interface LinkOptions {
  readonly source: string;
  readonly credentials: object;
  readonly clock: Clock;
  /** Called when an operation fails. Further failures are not reported until an operation has succeeded. */
  readonly onFailure: (error: string) => void;
}

export class WatchdogNatsLink {
  readonly #options: LinkOptions;
  readonly #closeController = new AbortController();
  #connectionPromise: Promise<WatchdogConnection> | undefined;
  #isFailing = false;

  constructor(options: LinkOptions) {
    this.#options = options;
    const ensureConnected = (): void => void this.use(() => {});
    ensureConnected();
    every(options.clock, reconnectMs, ensureConnected, this.#closeController.signal);
  }

  /** Calls `operation` with the connection. Resolves with false after a failure, which has then been reported. */
  async use(operation: (connection: WatchdogConnection) => unknown): Promise<boolean> {
    try {
      this.#connectionPromise ??= this.#connect();
      await operation(await this.#connectionPromise);
      this.#isFailing = false;
      return true;
    } catch (error) {
      if (!this.#isFailing) this.#options.onFailure(`its connection to NATS failed: ${errorText(error)}`);
      this.#isFailing = true;
      return false;
    }
  }

  close(): void {
    this.#closeController.abort();
    if (this.#connectionPromise !== undefined) void this.use((connection) => connection.close());
  }

  #connect(): Promise<WatchdogConnection> {
    connect ??= loadConnector(this.#options.source);
    const connectionPromise = connect(this.#options.credentials);
    const discard = (): void => {
      this.#connectionPromise = undefined;
    };
    connectionPromise.then((connection) => connection.closed()).then(discard, discard);
    return connectionPromise;
  }
}
