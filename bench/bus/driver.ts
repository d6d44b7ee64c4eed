/**
 * The interface that each library implements for the bus benchmark. A client sends requests and messages to a server.
 */

/** A typical small message, which is 128 bytes long as JSON. */
export const payload = { text: 'x'.repeat(128 - '{"text":""}'.length) };

export interface DriverOptions {
  /** `host:port` of the nats-server. */
  readonly server: string;
  /** The package.json of the comparison libraries, which `npm ci --prefix bench` installs. */
  readonly comparisonManifest: string;
  /** The NKey seeds for Isochron's connections, by node name. */
  readonly seeds: Readonly<Record<string, string>>;
  /** An unrestricted user for the comparison libraries. */
  readonly user: string;
  readonly password: string;
}

/** Starts the server side, which echoes requests and passes the payload of each one-way message to `onMessage`. */
export type StartServer = (options: DriverOptions, onMessage: (payload: unknown) => void) => Promise<void>;

export interface BenchClient {
  ask(): Promise<unknown>;
  tell(): void;
}
/** Starts the client side. */
export type StartClient = (options: DriverOptions) => Promise<BenchClient>;

export interface Driver {
  readonly startServer: StartServer;
  readonly startClient: StartClient;
}
