/**
 * Configures, starts, monitors and stops a nats-server. The server exits with this process even after SIGKILL: a
 * wrapper shell reads a pipe from this process, and kills the server when the kernel closes that pipe.
 */
import { type ChildProcess, spawn } from 'node:child_process';
import { existsSync, mkdirSync, readFileSync, renameSync, statSync } from 'node:fs';
import { constants } from 'node:os';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import type { Readable } from 'node:stream';
import { BusOptionError, NatsServerFailedError, PortInUseError } from '../../../bus/errors.ts';
import type { ServerConfig } from '../../../bus/nats/serverConfig.ts';
import { storeAccount } from '../../../bus/nats/servers.ts';
import { isAtLeast, routePingLimitVersionMin } from '../../../bus/nats/versions.ts';
import { errorText } from '../../../protocol/errors.ts';
import { describeExit, type ExitReason } from '../../../runtime/core/child/exitReason.ts';
import { processExitReason, sendSignal } from '../../../runtime/isolation/childProcess.ts';
import { withoutSecrets } from '../../../runtime/observability/log/redact.ts';
import type { Clock } from '../../../timing/clock.ts';
import { systemCodeOf } from '../../errors.ts';
import { secretFile, writeFileAtomic } from '../../files/write.ts';
import { findNatsServer, readNatsServerVersion } from '../../install/findNatsServer.ts';
import { DiskRecovery } from './diskRecovery.ts';
import { RouteRepair } from './routeRepair.ts';
import { type ReloadStatus, renderNatsConf, ServerReloader } from './serverReloader.ts';
import { removeStaleIndexes } from './staleIndexes.ts';

/** The startup timeout. JetStream needs several seconds to recover a full store. */
const startTimeoutMs = 15_000;
/** The delay between SIGTERM and SIGKILL. */
const stopTimeoutMs = 5_000;
const recentLinesMax = 20;
const signalExitCodeBase = 128;

export interface ManagedServerOptions {
  /** The directory for `nats.conf`. It is created if necessary, but its parent must exist. */
  readonly directory: string;
  /** The options from which `nats.conf` is generated, or its complete text. */
  readonly config: ServerConfig | string;
  readonly clock: Clock;
  /** Default: `findNatsServer()`. */
  readonly binary?: string;
  /** Called with every line of the server's log. */
  readonly onLog?: (line: string) => void;
}

export interface ManagedServer {
  /** `nats://host:port` or `tls://host:port`. */
  readonly url: string;
  readonly port: number;
  /** Undefined if the server has no WebSocket listener. */
  readonly websocketPort: number | undefined;
  /** The process id of the nats-server itself, not that of the wrapper shell. */
  readonly pid: number;
  readonly configFile: string;
  /** Resolves with the exit reason when the server has exited. */
  readonly exited: Promise<ExitReason>;
  /** Applies a new configuration. Only the connections of removed users are closed. */
  reload(config: ServerConfig, areServersCurrent?: boolean): void;
  /** Returns undefined after the server has exited. */
  reloadStatus(): ReloadStatus | undefined;
  /** Sends SIGTERM, followed by SIGKILL after 5 s. Resolves when the server has exited. */
  stop(): Promise<void>;
}

/**
 * Writes the configuration and starts the server. Resolves when it accepts connections.
 * @throws NatsServerMissingError, PortInUseError, NatsServerFailedError; BusOptionError if the directory cannot be
 * created
 */
export const startNatsServer = async (options: ManagedServerOptions): Promise<ManagedServer> => {
  const { directory, binary = findNatsServer() } = options;
  const overrides = typeof options.config === 'string' ? {} : overridesFor(binary, options.config);
  const config = typeof options.config === 'string' ? options.config : { ...options.config, ...overrides };
  makeDirectory(directory);
  const configFile = join(directory, 'nats.conf');
  const writeConfig = (content: string | Uint8Array): void => writeFileAtomic(secretFile(configFile, content));
  const previousContent = existsSync(configFile) ? readFileSync(configFile) : undefined;
  const text = typeof config === 'string' ? config : renderNatsConf(config);
  // An unchanged configuration is not rewritten, so that the server can start even on a full disk.
  if (previousContent?.toString() !== text) writeConfig(text);
  const storeDirectory = typeof config === 'string' ? undefined : config.storeDirectory;
  if (storeDirectory !== undefined) prepareStore(storeDirectory, options.onLog);
  const diskRecovery = new DiskRecovery(options.clock, storeDirectory ?? directory, () => {
    options.onLog?.('nats-server: restarting, because JetStream has stopped and the disk accepts writes again');
    void serverProcess.stop();
  });
  let reloader: ServerReloader | undefined;
  const routeRepair = new RouteRepair(options.clock, () => reloader?.repeatReload());
  const onLog = (line: string): void => {
    diskRecovery.onLogLine(line);
    routeRepair.onLogLine(line);
    reloader?.onLogLine(line);
    options.onLog?.(line);
  };
  const serverProcess = new WatchedProcess(binary, ['-c', configFile], { ...options, onLog });
  void serverProcess.exited.then(() => diskRecovery.stop());
  try {
    const listeningServer = await serverProcess.ready;
    const applyConfig = (newText: string): boolean => {
      try {
        writeConfig(newText);
      } catch (error) {
        options.onLog?.(`nats-server: cannot write the new configuration; retrying: ${errorText(error)}`);
        return false;
      }
      return sendSignal(listeningServer.pid, 'SIGHUP');
    };
    reloader = new ServerReloader(options.clock, config, applyConfig);
    let hasExited = false;
    void serverProcess.exited.then(() => {
      hasExited = true;
      routeRepair.stop();
      reloader?.stop();
      reloader = undefined;
    });
    const fixedSettings = describeFixedSettings(typeof config === 'string' ? {} : config);
    const reload = (newConfig: ServerConfig, areServersCurrent?: boolean): void => {
      // Skip the reload after an exit: a new server may be using the configuration file, and the PID may be reused.
      if (hasExited) return;
      if (describeFixedSettings(newConfig) === fixedSettings)
        reloader?.scheduleReload({ ...newConfig, ...overrides }, areServersCurrent);
      else void serverProcess.stop();
    };
    return {
      ...listeningServer,
      configFile,
      exited: serverProcess.exited,
      reload,
      reloadStatus: () => reloader?.status,
      stop: () => serverProcess.stop(),
    };
  } catch (error) {
    await serverProcess.stop();
    // Restore the previous configuration, because the start may have failed while another server is using this file.
    if (previousContent !== undefined) writeConfig(previousContent);
    throw error;
  }
};

/** An old server would give a dead route as much time as a slow client, and a failover matters more. */
const overridesFor = (binary: string, { allowsSlowTransfers, routes }: ServerConfig): Partial<ServerConfig> => {
  if (!allowsSlowTransfers || routes === undefined) return {};
  return { allowsSlowTransfers: isAtLeast(readNatsServerVersion(binary) ?? '0', routePingLimitVersionMin) };
};

/**
 * Describes the settings that a reload cannot change: the suffix of the server's name (`life`), and whether it runs
 * JetStream. If they change, the server stops and its supervisor restarts it.
 */
const describeFixedSettings = ({ routes, isJetStreamDisabled = false }: Partial<ServerConfig>): string =>
  `${routes?.life} ${isJetStreamDisabled}`;

/**
 * Version 0.1 stored JetStream data in the nodes' account. This moves those streams to the current JetStream account.
 */
const migrateLegacyStreams = (storeDirectory: string): void => {
  const oldDirectory = join(storeDirectory, 'jetstream', '$G');
  const newDirectory = join(storeDirectory, 'jetstream', storeAccount);
  if (existsSync(oldDirectory) && !existsSync(newDirectory)) renameSync(oldDirectory, newDirectory);
};

const prepareStore = (storeDirectory: string, onLog: ManagedServerOptions['onLog']): void => {
  migrateLegacyStreams(storeDirectory);
  try {
    removeStaleIndexes(storeDirectory);
  } catch (error) {
    // The server must still start on a failing disk, because it also carries the cluster's messages.
    onLog?.(`nats-server: cannot check the indexes of the streams: ${errorText(error)}`);
  }
};

/** Creates only the last path component, because a missing parent indicates a mistyped path. */
const makeDirectory = (directory: string): void => {
  try {
    mkdirSync(directory);
  } catch (error) {
    if (systemCodeOf(error) === 'EEXIST' && statSync(directory).isDirectory()) return;
    const text = errorText(error);
    throw new BusOptionError('directory', `a directory that exists or can be created, got ${directory} (${text})`);
  }
};

/**
 * The wrapper script. Descriptor 3 is the shell's stdin, a pipe that only the parent writes to. When the parent exits
 * or closes it, the read loop ends and the server is killed. The first line of output is the server's pid.
 */
const wrapperScript = `
exec 3<&0 </dev/null
"$@" 3<&- &
child=$!
echo "$child"
( exec 0<&3 3<&- >/dev/null 2>&1; while read -r _; do :; done; kill -9 "$child" ) &
watcher=$!
exec 3<&-
wait "$child"
code=$?
kill -9 "$watcher" 2>/dev/null
exit "$code"
`;

class WatchedProcess {
  readonly exited: Promise<ExitReason>;
  readonly ready: Promise<ListeningServer>;
  readonly #child: ChildProcess;
  readonly #options: ManagedServerOptions;
  readonly #log = new ServerLog();
  #pid: number | undefined;
  #hasExited = false;
  #isStopping = false;

  constructor(binary: string, args: readonly string[], options: ManagedServerOptions) {
    this.#options = options;
    // The server gets its own session, so that Ctrl-C reaches only the parent, which stops the nodes before the server.
    this.#child = spawn('/bin/sh', ['-c', wrapperScript, 'nats-server', binary, ...args], {
      stdio: 'pipe',
      detached: true,
    });
    this.exited = new Promise((resolve) => this.#watchExit(resolve));
    this.ready = this.#waitUntilReady();
  }

  async stop(): Promise<void> {
    if (this.#hasExited) return;
    this.#isStopping = true;
    const { clock } = this.#options;
    const timer = clock.after(stopTimeoutMs, () => this.#child.stdin?.destroy());
    if (this.#pid === undefined) this.#child.stdin?.destroy();
    else sendSignal(this.#pid, 'SIGTERM');
    await this.exited;
    clock.cancel(timer);
  }

  #watchExit(resolve: (reason: ExitReason) => void): void {
    const onExit = (reason: ExitReason): void => {
      this.#hasExited = true;
      resolve(reason);
    };
    this.#child.once('error', ({ message }) => onExit({ type: 'error', code: 'SPAWN', message }));
    this.#child.once('close', (code, signal) => onExit(this.#exitReason(code, signal)));
    // If the shell has exited while the server is still running, closing the pipe kills the server.
    this.#child.once('exit', () => this.#child.stdin?.destroy());
    this.#child.stdin?.on('error', () => undefined);
  }

  /** Converts the wrapper shell's exit status. The shell reports a fatal signal as 128 plus the signal's number. */
  #exitReason(code: number | null, signal: string | null): ExitReason {
    if (this.#isStopping) return { type: 'shutdown' };
    const signalName = Object.entries(constants.signals).find(
      ([, number]) => number + signalExitCodeBase === code,
    )?.[0];
    return processExitReason(code, signal ?? signalName ?? null, this.#log.fatalError() ?? '');
  }

  #waitUntilReady(): Promise<ListeningServer> {
    return new Promise((resolve, reject) => {
      const { clock, onLog } = this.#options;
      const timer = clock.after(startTimeoutMs, () => {
        reject(new NatsServerFailedError(`not ready after ${startTimeoutMs} ms`));
      });
      let isReady = false;
      const resolveIfReady = (): void => {
        const address = this.#log.listenAddress();
        if (!isReady || this.#pid === undefined || address === undefined) return;
        clock.cancel(timer);
        resolve({ ...address, pid: this.#pid });
      };
      forEachLine(this.#child.stdout, (line) => {
        this.#pid ??= Number(line);
        resolveIfReady();
      });
      forEachLine(this.#child.stderr, (line) => {
        isReady = this.#log.parseLine(line) || isReady;
        resolveIfReady();
        onLog?.(line);
      });
      void this.exited.then((reason) => {
        clock.cancel(timer);
        reject(toStartError(reason.type === 'error' ? reason.message : describeExit(reason)));
      });
    });
  }
}

/** Calls `onLine` with each line that a process prints, with secrets redacted. */
export const forEachLine = (stream: Readable | null, onLine: (line: string) => void): void => {
  if (stream !== null) createInterface({ input: stream }).on('line', (line) => onLine(withoutSecrets(line)));
};

interface ListeningServer {
  readonly url: string;
  readonly port: number;
  readonly websocketPort: number | undefined;
  readonly pid: number;
}

/** Maps wildcard listen addresses to addresses that clients can connect to. */
const loopbackByWildcard: Readonly<Record<string, string>> = { '0.0.0.0': '127.0.0.1', '[::]': '[::1]' };

/** Parses the server's log to learn when it is ready and where it listens, which avoids polling. */
class ServerLog {
  readonly #recentLines: string[] = [];
  #clientAddress: { readonly host: string; readonly port: number } | undefined;
  #websocketPort: number | undefined;
  #hasTls = false;

  /** Returns true if this line announces that the server is ready. */
  parseLine(line: string): boolean {
    this.#recentLines.push(line);
    if (this.#recentLines.length > recentLinesMax) this.#recentLines.shift();
    const [, host, port] = /Listening for client connections on (.*):(\d+)\s*$/.exec(line) ?? [];
    if (host !== undefined) this.#clientAddress = { host: loopbackByWildcard[host] ?? host, port: Number(port) };
    const websocket = /Listening for websocket clients on .*:(\d+)\s*$/.exec(line)?.[1];
    if (websocket !== undefined) this.#websocketPort = Number(websocket);
    if (line.includes('TLS required for client connections')) this.#hasTls = true;
    return line.includes('Server is ready');
  }

  listenAddress(): Omit<ListeningServer, 'pid'> | undefined {
    if (this.#clientAddress === undefined) return undefined;
    const { host, port } = this.#clientAddress;
    return { url: `${this.#hasTls ? 'tls' : 'nats'}://${host}:${port}`, port, websocketPort: this.#websocketPort };
  }

  /** Returns the last fatal error in the log, if there was one. */
  fatalError(): string | undefined {
    const line = this.#recentLines.findLast((text) => /\[FTL\]|^nats-server: /.test(text));
    return line?.replace(/^.*\[FTL\]\s*/, '');
  }
}

const toStartError = (reason: string): PortInUseError | NatsServerFailedError => {
  const address = /listen \w+ (\S+): bind: address already in use/.exec(reason)?.[1];
  return address === undefined ? new NatsServerFailedError(reason) : new PortInUseError(address);
};
