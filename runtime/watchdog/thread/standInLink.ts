/**
 * The watchdog thread's own connection to NATS. It opens when the watch starts, because a machine that is busy enough to
 * stall a handler may not manage to load a client and connect before the peers take over.
 */
import { createRequire } from 'node:module';
import { compileFunction } from 'node:vm';
import { errorText } from '../../../protocol/errors.ts';
import type { connectStandIn, StandInConnection } from '../../../storage/jetstream/standIn.ts';
import type { Clock } from '../../../timing/clock.ts';
import { every } from '../../../timing/waiting.ts';

const reconnectMs = 2_000;

let connect: typeof connectStandIn | undefined;

/** The script requires only built-in modules, so the path from which it resolves them does not matter. */
const loadConnector = (source: string): typeof connectStandIn => {
  const exported = {} as { readonly connectStandIn: typeof connectStandIn };
  compileFunction(source, ['exports', 'require'])(exported, createRequire(process.execPath));
  return exported.connectStandIn;
};

interface LinkOptions {
  readonly source: string;
  readonly credentials: object;
  readonly clock: Clock;
  /** Called for the first of consecutive failures. */
  readonly onFailure: (error: string) => void;
}

export class StandInLink {
  readonly #options: LinkOptions;
  readonly #closed = new AbortController();
  #connecting: Promise<StandInConnection> | undefined;
  #isFailing = false;

  constructor(options: LinkOptions) {
    this.#options = options;
    const keepOpen = (): void => void this.use(() => {});
    keepOpen();
    every(options.clock, reconnectMs, keepOpen, this.#closed.signal);
  }

  /** Calls `operation` with the connection. Resolves with false after a failure, which has then been reported. */
  async use(operation: (connection: StandInConnection) => unknown): Promise<boolean> {
    try {
      this.#connecting ??= this.#connect();
      await operation(await this.#connecting);
      this.#isFailing = false;
      return true;
    } catch (error) {
      if (!this.#isFailing) this.#options.onFailure(`its connection to NATS failed: ${errorText(error)}`);
      this.#isFailing = true;
      return false;
    }
  }

  close(): void {
    this.#closed.abort();
    if (this.#connecting !== undefined) void this.use((connection) => connection.close());
  }

  #connect(): Promise<StandInConnection> {
    connect ??= loadConnector(this.#options.source);
    const connecting = connect(this.#options.credentials);
    const discard = (): void => {
      this.#connecting = undefined;
    };
    connecting.then((connection) => connection.closed()).then(discard, discard);
    return connecting;
  }
}
