/**
 * Runs a nats-server as a supervised child, either in `isochron up` or in a validator that runs on its own. The server
 * sends no heartbeats, so it is probed, and is killed and restarted if it stops replying.
 */
import type { Bus } from '../../../bus/bus.ts';
import type { ServerConfig } from '../../../bus/nats/serverConfig.ts';
import { IsochronError } from '../../../protocol/errors.ts';
import type { Snapshot } from '../../../protocol/membership/types.ts';
import type { ChildHandle, ChildHooks, ChildView } from '../../../runtime/core/child/child.ts';
import type { ExitReason } from '../../../runtime/core/child/exitReason.ts';
import { sendSignal } from '../../../runtime/isolation/childProcess.ts';
import type { ProgramDefinition } from '../../../runtime/supervisor/tree.ts';
import { hungAfterMsDefault, processHeartbeatIntervalMs } from '../../../runtime/watchdog/activityBoard.ts';
import { LivenessMonitor, type LivenessOptions } from '../../../runtime/watchdog/liveness.ts';
import type { Clock } from '../../../timing/clock.ts';
import { sleepUnlessAborted, untilAlignedTick } from '../../../timing/waiting.ts';
import { messageOf, systemCodeOf } from '../../errors.ts';
import type { NodeFiles } from '../../files/nodeFiles.ts';
import {
  clusteredServerConfig,
  deriveSystemAccountKey,
  resolveServerTls,
  type ServerJson,
} from '../../files/servers/serverFile.ts';
import type { ManagedServer } from './natsServer.ts';
import { withServerIdentity } from './serverIdentity.ts';
import { probeServerInfo } from './serverInfo.ts';

/**
 * Returns the configuration of a validator's server.
 * @param ownerSeed the seed of the process that runs the server and may query its system account
 */
export const validatorServerConfig = (
  { config: { cluster, name, nats }, dir, parameters }: NodeFiles,
  file: ServerJson,
  membership: Snapshot,
  ownerSeed: string,
): ServerConfig => {
  const config = clusteredServerConfig(file, {
    cluster,
    name,
    membership,
    tls: resolveServerTls(dir, nats.tls),
    dir,
    parameters,
  });
  return withServerIdentity({ ...config, systemKey: deriveSystemAccountKey(ownerSeed).publicKey }, membership);
};

interface NatsProcessOptions extends LivenessOptions {
  /** The server's id in its supervision tree. */
  readonly id: string;
  /** The validator that the server belongs to, unless all nodes share it. */
  readonly validator?: string;
  /** The first incarnation. The caller starts it beforehand, to learn its ports and report its errors. */
  readonly firstIncarnation: ManagedServer | Promise<ManagedServer>;
  /** Starts a new server on the same ports. */
  readonly restart: () => Promise<ManagedServer>;
  /** Whether no other server is running, so that the cluster would be unreachable without this one. */
  readonly isLastServer: () => boolean;
  /** A connection to any server in the cluster. */
  readonly bus: Bus;
  /** Called before the server is killed for not replying, with the duration of its silence in ms. */
  readonly onHung: (silentMs: number) => void;
  /**
   * Cancels a start that is waiting, for example for its port. If this is set, the supervisor does not wait for the
   * server to start.
   */
  readonly cancelStart?: () => void;
}

export const defineNatsProcess = (options: NatsProcessOptions): ProgramDefinition => ({
  name: options.id,
  // The last server must keep running, because a command to start it again could not be delivered.
  refuseStop: () => (options.isLastServer() ? lastServerError(options.id) : undefined),
  start: (hooks, incarnation) =>
    new SupervisedNatsServer(
      options,
      incarnation === 1 ? Promise.resolve(options.firstIncarnation) : options.restart(),
      hooks,
    ),
});

const lastServerError = (id: string): IsochronError => {
  const reason = 'cannot be stopped on its own, because commands reach the cluster through it; use isochron down';
  return new IsochronError('SERVER_NEEDED', 403, `'${id}' ${reason}`, { details: { id } });
};

const toExitReason = (error: unknown): ExitReason => ({
  type: 'error',
  code: systemCodeOf(error) || 'NATS_SERVER',
  message: messageOf(error),
});

class SupervisedNatsServer implements ChildHandle {
  readonly id: string;
  readonly #options: NatsProcessOptions;
  readonly #hooks: ChildHooks;
  readonly #probeAbort = new AbortController();
  /** Undefined while the server is starting. */
  #server: ManagedServer | undefined;
  /** Why the server is being stopped. Undefined while it should keep running. */
  #stopReason: 'stopped' | 'killed' | 'hung' | undefined;

  constructor(options: NatsProcessOptions, pendingServer: Promise<ManagedServer>, hooks: ChildHooks) {
    this.id = options.id;
    this.#options = options;
    this.#hooks = hooks;
    if (options.cancelStart !== undefined) hooks.started();
    pendingServer.then(
      (server) => this.#onServerStarted(server),
      (error: unknown) => hooks.exited(this.#stopReason === undefined ? toExitReason(error) : { type: 'shutdown' }),
    );
  }

  view(): ChildView {
    const state = this.#server === undefined ? 'starting' : 'running';
    const pid = this.#server?.pid ?? null;
    return {
      state: this.#stopReason === undefined ? state : 'stopping',
      mailbox: 0,
      isolation: 'process',
      pid,
      label: this.#options.validator,
    };
  }

  stop(): void {
    this.#requestStop('stopped');
  }

  kill(): void {
    this.#requestStop('killed');
  }

  #requestStop(reason: 'stopped' | 'killed' | 'hung'): void {
    // SIGKILL has already been sent, so keep the original stop reason.
    if (this.#stopReason === 'killed' || this.#stopReason === 'hung') return;
    this.#stopReason = reason;
    // Probing ends here, because the supervisor's shutdown timeout now handles a hung server.
    this.#probeAbort.abort();
    if (this.#server === undefined) this.#options.cancelStart?.();
    else this.#terminate(this.#server);
  }

  #terminate(server: ManagedServer): void {
    if (this.#stopReason === 'stopped') void server.stop();
    else sendSignal(server.pid, 'SIGKILL');
  }

  #onServerStarted(server: ManagedServer): void {
    this.#server = server;
    void server.exited.then((reason) => {
      this.#probeAbort.abort();
      this.#hooks.exited(this.#stopReason === 'hung' ? { type: 'hung' } : reason);
    });
    // `stop` or `kill` was called before the server was ready.
    if (this.#stopReason !== undefined) {
      this.#terminate(server);
      return;
    }
    void this.#probeLiveness(server);
    if (this.#options.cancelStart === undefined) this.#hooks.started();
  }

  /** Probes the server repeatedly, and treats each reply as a heartbeat. */
  async #probeLiveness(server: ManagedServer): Promise<void> {
    const { clock, hungAfterMs = hungAfterMsDefault, bus, onHung } = this.#options;
    const { signal } = this.#probeAbort;
    const liveness = new LivenessMonitor({ clock, hungAfterMs }, (silentMs) => {
      onHung(Math.round(silentMs));
      this.#requestStop('hung');
    });
    signal.addEventListener('abort', () => liveness.stop(), { once: true });
    liveness.heartbeat();
    while (!signal.aborted) {
      if (await isResponding(bus, server, clock)) liveness.heartbeat();
      await sleepUnlessAborted(clock, untilAlignedTick(clock, processHeartbeatIntervalMs(hungAfterMs)), signal);
    }
  }
}

/**
 * Pings the server if the existing connection goes to it. Otherwise opens a new connection and waits for `INFO`,
 * because a frozen server still accepts connections but never sends that message.
 */
const isResponding = async (bus: Bus, server: ManagedServer, clock: Clock): Promise<boolean> => {
  const status = bus.status();
  const isConnectedToServer = status.type === 'connected' && status.server.endsWith(`:${server.port}`);
  if (!isConnectedToServer) return (await probeServerInfo(server.url, clock, probeTimeoutMs)) !== undefined;
  return bus.flush().then(
    () => true,
    // The connection was lost.
    () => false,
  );
};

/** Probe timeout in ms. A busy machine may need most of it. */
const probeTimeoutMs = 5_000;

/** Matches `[pid] date time [ERR] …`. Errors before the server has opened its log begin with `nats-server:`. */
const logLinePattern = /^\[\d+\] \S+ \S+ \[([A-Z]{3})\] |^(nats-server): /;

/** The server logs these as errors, but every restart of a peer causes them. Health checks report a lasting outage. */
const absentPeerPattern =
  /(?: tcp .*: (?:connection refused|connection reset by peer|broken pipe)|handshake error: EOF)$/;

/**
 * Splits a line of the server's log into its level and its text. The pid and time are dropped, because our log adds its
 * own.
 */
export const parseLogLine = (line: string): { readonly level: 'info' | 'warn' | 'error'; readonly text: string } => {
  const [prefix = '', tag = '', serverPrefix] = logLinePattern.exec(line) ?? [];
  const isError = serverPrefix !== undefined || tag === 'ERR' || tag === 'FTL';
  const text = tag === '' ? line : line.slice(prefix.length);
  if (isError) return { level: absentPeerPattern.test(text) ? 'warn' : 'error', text };
  return { level: tag === 'WRN' ? 'warn' : 'info', text };
};
