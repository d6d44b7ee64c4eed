/**
 * The folder server (`isochron replicate serve`). It supervises a nats-server for synced folders, and manages its users
 * and storage limit. A `share` is a sync group: the folders (replicas) that sync with each other.
 */
import { type Msg, type NatsConnection, TimeoutError } from 'nats';
import { createConnector } from '../../bus/nats/credentials.ts';
import { type ManagedServer, startNatsServer } from '../../cluster/host/servers/natsServer.ts';
import { fromUtf8 } from '../../protocol/bytes.ts';
import { errorText, IsochronError } from '../../protocol/errors.ts';
import type { Clock } from '../../timing/clock.ts';
import { sleepUnlessAborted } from '../../timing/waiting.ts';
import { joinSubject } from '../messages/hosting.ts';
import { pinnedTls } from '../process/credentials.ts';
import { isDiskFull } from '../replica/disk.ts';
import { listeningAddress, ownAddresses, withPort } from './addresses.ts';
import {
  type Capacity,
  estimateCapacity,
  measureCapacity,
  needsNewLimit,
  storageLimitMb,
  summarizeFreeSpace,
} from './capacity.ts';
import { eraseExpiredSecrets, type Host, handleJoin, handleMemberRequest } from './handlers.ts';
import { hostConfig, streamProbeSubjects } from './hostConfig.ts';
import { type HostFile, readCaPublicKey, readHostFile, writeHostFile } from './hostFile.ts';

/** Interval between free-space checks, in ms. */
const capacityCheckIntervalMs = 1_000;
/**
 * Number of free-space checks between two full counts of the stored bytes. A change in free space can trigger a count
 * sooner.
 */
const checksPerFullScan = 30;
/**
 * Minimum number of checks between two restarts, so that replicas can make progress while the free space fluctuates.
 */
const checksBetweenRestartsMin = 5;
/**
 * A stream is considered blocked after this many consecutive probes time out. A busy disk causes shorter delays than
 * that.
 */
const probesMissedMax = 3;
const probeMs = 10_000;
/** What nats-server logs when a write has failed for lack of space. */
const failedWritePattern = /no space left on device|quota exceeded|out of .*resources/i;
const restartDelayMs = 1_000;
const reconnectMs = 100;

export interface FolderHostOptions {
  readonly dir: string;
  /** The server's stored configuration, including its sync groups and their members. */
  readonly file: HostFile;
  readonly clock: Clock;
  /** Returns the current `host:port` addresses at which other machines can reach the server. */
  readonly addresses: () => readonly string[];
  /** Reports a status change or problem to the operator. */
  readonly report: (text: string, isProblem: boolean) => void;
  /** Interval between free-space checks, in ms. */
  readonly capacityCheckIntervalMs?: number;
}

export class FolderHost implements Host {
  readonly addresses: () => readonly string[];
  readonly clock: Clock;
  readonly #options: FolderHostOptions;
  readonly #stopController = new AbortController();
  readonly #listenAddress = listeningAddress();
  #hostFile: HostFile;
  #capacity: Capacity;
  #limitMb: number;
  /** The storage limit with which nats-server was last started, and which is therefore in `nats.conf`. */
  #appliedLimitMb: number;
  /**
   * Set after a failed write. Until it is restarted, nats-server 2.9 deadlocks and 2.15 rejects writes to the stream.
   */
  #isStallSuspected = false;
  #server: ManagedServer | undefined;
  #connection: NatsConnection | undefined;
  /**
   * A separate connection for stream probes. Probing a deadlocked stream blocks the connection that is used, and the
   * main connection must stay free to answer replicas.
   */
  #probeConnection: NatsConnection | undefined;

  private constructor(options: FolderHostOptions, capacity: Capacity) {
    this.#options = options;
    this.addresses = options.addresses;
    this.clock = options.clock;
    this.#hostFile = options.file;
    this.#capacity = capacity;
    this.#limitMb = storageLimitMb(capacity);
    this.#appliedLimitMb = this.#limitMb;
  }

  /** @throws what `startNatsServer` throws */
  static async start(options: FolderHostOptions): Promise<FolderHost> {
    const host = new FolderHost(options, await measureCapacity(options.dir, options.file.roomMb));
    host.#server = await host.#startServer();
    void host.#supervise();
    host.#connection = await host.#connectAndServe();
    host.#probeConnection = await connectHost(options.dir);
    void host.#probeStreams(host.#probeConnection);
    void host.#monitorCapacity(options.capacityCheckIntervalMs ?? capacityCheckIntervalMs);
    return host;
  }

  get dir(): string {
    return this.#options.dir;
  }

  get file(): HostFile {
    return this.#hostFile;
  }

  get freeSpace(): ReturnType<typeof summarizeFreeSpace> {
    return summarizeFreeSpace(this.#limitMb, this.#capacity);
  }

  /** Applies a new configuration immediately. The remaining members keep their connections. */
  reconfigure(file: HostFile): void {
    writeHostFile(this.#options.dir, file);
    this.#hostFile = file;
    this.#server?.reload(this.#buildServerConfig());
  }

  async stop(): Promise<void> {
    this.#stopController.abort();
    await Promise.all([this.#connection?.close(), this.#probeConnection?.close()]);
    await this.#server?.stop();
  }

  #buildServerConfig() {
    return hostConfig(this.#options.dir, this.#hostFile, { host: this.#listenAddress, storeFileMb: this.#limitMb });
  }

  async #startServer(): Promise<ManagedServer> {
    const onLog = (line: string): void => {
      if (failedWritePattern.test(line)) this.#isStallSuspected = true;
    };
    this.#isStallSuspected = false;
    try {
      const server = await startNatsServer({
        directory: this.dir,
        config: this.#buildServerConfig(),
        clock: this.clock,
        onLog,
      });
      this.#appliedLimitMb = this.#limitMb;
      return server;
    } catch (error) {
      // A new limit cannot be saved on a full disk. Revert to the limit in `nats.conf`, so that the next attempt can
      // start the server and replicas can learn that the disk is full.
      if (isDiskFull(error)) this.#limitMb = this.#appliedLimitMb;
      throw error;
    }
  }

  /** Restarts nats-server on the same port whenever it exits. Replicas reconnect automatically. */
  async #supervise(): Promise<void> {
    const { signal } = this.#stopController;
    let lastErrorText = '';
    while (!signal.aborted)
      try {
        const server = this.#server ?? (await this.#startServer());
        this.#server = server;
        lastErrorText = '';
        if (signal.aborted) await server.stop();
        const reason = await server.exited;
        if (reason.type !== 'shutdown') this.#options.report('nats-server exited and is being restarted', true);
        this.#server = undefined;
      } catch (error) {
        const text = isDiskFull(error) ? diskFullText(this.dir) : errorText(error);
        if (text !== lastErrorText) this.#options.report(text, true);
        lastErrorText = text;
        await sleepUnlessAborted(this.clock, restartDelayMs, signal);
      }
  }

  /** Serves the requests of members, which arrive on `asked.<share>.<access level>`, and join requests. */
  async #connectAndServe(): Promise<NatsConnection> {
    const connection = await connectHost(this.#options.dir);
    const respondWith = (handle: (message: Msg) => unknown) => (error: Error | null, message: Msg) => {
      if (error === null) message.respond(JSON.stringify(resultOrErrorReply(() => handle(message))));
    };
    connection.subscribe('asked.*.*', {
      callback: respondWith(({ data, subject }) => {
        const [, share = '', accessLevel] = subject.split('.');
        return handleMemberRequest(this, share, accessLevel === 'write' ? 'write' : 'read', JSON.parse(fromUtf8(data)));
      }),
    });
    connection.subscribe(`${joinSubject}*`, {
      callback: respondWith(({ data, subject }) =>
        handleJoin(this, subject.slice(joinSubject.length), JSON.parse(fromUtf8(data))),
      ),
    });
    await connection.flush();
    return connection;
  }

  /**
   * Probes the streams periodically to detect a deadlock. nats-server 2.9 logs nothing when it deadlocks, and the disk
   * may no longer be full at the next free-space check.
   */
  async #probeStreams(connection: NatsConnection): Promise<void> {
    const { signal } = this.#stopController;
    const doesProbeTimeOut = (subject: string): Promise<boolean> =>
      connection.request(subject, undefined, { timeout: probeMs }).then(
        () => false,
        (error: unknown) => error instanceof TimeoutError,
      );
    for (let missedProbes = 0; !signal.aborted; ) {
      if (missedProbes === 0) await sleepUnlessAborted(this.clock, probeMs, signal);
      const server = this.#server;
      const results = await Promise.all(
        Object.keys(this.#hostFile.shares).flatMap(streamProbeSubjects).map(doesProbeTimeOut),
      );
      missedProbes = results.includes(true) && server !== undefined && server === this.#server ? missedProbes + 1 : 0;
      if (missedProbes >= probesMissedMax) this.#isStallSuspected = true;
    }
  }

  async #monitorCapacity(intervalMs: number): Promise<void> {
    const { signal } = this.#stopController;
    let lastRestartCheck = -checksBetweenRestartsMin;
    for (let checkNumber = 1; ; checkNumber++) {
      await sleepUnlessAborted(this.clock, intervalMs, signal);
      if (signal.aborted) return;
      const previousSpace = this.freeSpace;
      await this.#updateCapacity(checkNumber % checksPerFullScan === 0);
      if (checkNumber >= lastRestartCheck + checksBetweenRestartsMin && (await this.#restartIfNeeded()))
        lastRestartCheck = checkNumber;
      if (checkNumber % checksPerFullScan === 1) this.#eraseExpiredSecrets();
      const { freeSpace } = this;
      if (freeSpace.isNearlyFull !== previousSpace.isNearlyFull || freeSpace.isDiskFull !== previousSpace.isDiskFull)
        this.#options.report(capacityText(freeSpace, this.dir), freeSpace.isNearlyFull);
    }
  }

  #eraseExpiredSecrets(): void {
    try {
      eraseExpiredSecrets(this);
    } catch (error) {
      this.#options.report(`cannot erase expired invitations: ${errorText(error)}`, true);
    }
  }

  async #updateCapacity(isFullScanDue: boolean): Promise<void> {
    const { dir, report } = this.#options;
    const previousCapacity = this.#capacity;
    try {
      const estimate = estimateCapacity(previousCapacity.usedBytes, dir, this.#hostFile.roomMb);
      if (estimate.isDiskFull) {
        this.#isStallSuspected = true;
        this.#capacity = estimate;
      } else if (isFullScanDue || previousCapacity.isDiskFull || needsNewLimit(this.#limitMb, estimate))
        this.#capacity = await measureCapacity(dir, this.#hostFile.roomMb);
    } catch (error) {
      if (isFullScanDue) report(`cannot determine the free disk space: ${errorText(error)}`, true);
    }
  }

  /**
   * Restarts the server if it may be blocked or needs a new limit. It is not restarted while the disk is full, because
   * it could not save its state, and it must tell replicas why their writes fail.
   */
  async #restartIfNeeded(): Promise<boolean> {
    const server = this.#server;
    if (server === undefined || this.#capacity.isDiskFull) return false;
    if (!this.#isStallSuspected && !needsNewLimit(this.#limitMb, this.#capacity)) return false;
    this.#limitMb = storageLimitMb(this.#capacity);
    await server.stop();
    return true;
  }
}

/** Connects as the server's operator. */
export const connectHost = (dir: string): Promise<NatsConnection> => {
  const { login: seed, port } = readHostFile(dir);
  const servers = `tls://127.0.0.1:${port}`;
  const connectOptions = { servers, seed, tls: pinnedTls(readCaPublicKey(dir)), node: 'host', echo: false };
  return createConnector(connectOptions, () => reconnectMs)();
};

/** Returns the current `host:port` addresses of the server. */
export const addressesOf = ({ addresses, port }: HostFile): readonly string[] =>
  (addresses.length > 0 ? addresses : ownAddresses()).map((address) => withPort(address, port));

const bytesPerMb = 1_048_576;
const bytesPerGb = 1_073_741_824;
const diskFullText = (dir: string): string =>
  `the disk containing ${dir} is full, so nothing can be stored: free some space, and the server resumes automatically`;

const capacityText = (
  { freeBytes, isDiskFull, isNearlyFull }: ReturnType<typeof summarizeFreeSpace>,
  dir: string,
): string => {
  if (isDiskFull) return diskFullText(dir);
  const sizeText =
    freeBytes < bytesPerGb ? `${Math.floor(freeBytes / bytesPerMb)} MB` : `${(freeBytes / bytesPerGb).toFixed(1)} GB`;
  return isNearlyFull
    ? `the server can store only ${sizeText} more: free some space on the disk containing ${dir}, or raise the limit with --room`
    : `the server has free space again: ${sizeText}`;
};

const resultOrErrorReply = (handle: () => unknown): unknown => {
  try {
    return handle();
  } catch (error) {
    const { code, status } = error instanceof IsochronError ? error : { code: 'INTERNAL', status: 500 };
    return { error: { code, status, message: errorText(error) } };
  }
};
