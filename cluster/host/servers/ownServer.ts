/**
 * A validator's own nats-server, for a node without `up`. It starts before its node and stops with it. If its port is
 * in use or nats-server is not installed, the node uses the other validators' servers and starts its own as soon as
 * possible.
 */

import { isDeepStrictEqual } from 'node:util';
import { membersFact } from '../../../actors/facts.ts';
import { currentSnapshot } from '../../../actors/membership/currentSnapshot.ts';
import type { NodeWorld } from '../../../actors/world.ts';
import { BusOptionError, NatsServerMissingError, PortInUseError } from '../../../bus/errors.ts';
import { serverName } from '../../../bus/nats/serverConfig.ts';
import type { HealthCheck } from '../../../protocol/health.ts';
import { toServerUrls } from '../../../protocol/membership/multiaddr.ts';
import type { Snapshot } from '../../../protocol/membership/types.ts';
import { defineSupervisor } from '../../../runtime/supervisor/defineSupervisor.ts';
import { type ChildDefinition, program, supervisor } from '../../../runtime/supervisor/tree.ts';
import type { System } from '../../../runtime/system/system.ts';
import type { Log, UncheckedLog } from '../../../runtime/world/world.ts';
import type { Clock } from '../../../timing/clock.ts';
import { delay, sleepUnlessAborted } from '../../../timing/waiting.ts';
import { checkResultBuilders } from '../../checks/monitor.ts';
import { messageOf } from '../../errors.ts';
import { resolveTlsFiles } from '../../files/clusterFiles.ts';
import { updatedServerFile } from '../../files/membershipFiles.ts';
import type { NodeFiles } from '../../files/nodeFiles.ts';
import { trustsFormerCa } from '../../files/servers/certificateFiles.ts';
import {
  configuredServerNames,
  prepareServerFile,
  readServerFile,
  type ServerJson,
} from '../../files/servers/serverFile.ts';
import { writeFileAtomic } from '../../files/write.ts';
import { addressCheckName, reloadCheckName } from '../../membership/reports.ts';
import { natsServerName } from '../../status/view.ts';
import { hostRestartBudget } from '../hostSystem.ts';
import type { ManagedServer } from './natsServer.ts';
import { isPortFree } from './ports.ts';
import { HostedServer, ServerHost } from './serverHost.ts';
import { hasLeftJetStream } from './serverIdentity.ts';
import { probeServerInfo } from './serverInfo.ts';
import { defineNatsProcess, validatorServerConfig } from './supervisedServer.ts';

/** The interval between checks for a free port, in ms. */
const pollMs = 1_000;
/**
 * The retry interval in ms for problems that need an operator: an externally run server, or a missing nats-server
 * binary.
 */
const slowPollMs = 30_000;
const probeTimeoutMs = 2_000;
/** The operator may switch the machine off soon after the handover. */
const handoverPollMs = 200;

/** Why the server is not running under this node. */
interface Unavailability {
  readonly reason: string;
  /** Whether the server is being run outside this node, for example with the generated nats.conf. */
  readonly isExternal: boolean;
}

export class OwnServer {
  readonly #files: NodeFiles;
  #serverJson: ServerJson;
  readonly #clock: Clock;
  /** The current membership, which determines the server's users. */
  #snapshot: Snapshot;
  #server: Promise<ManagedServer>;
  #unavailability: Unavailability | undefined;
  /** Cancels the current wait for the port. */
  #waitAbort = new AbortController();
  readonly #firstAttempt: Promise<void>;
  #log: Log | undefined;
  readonly #host = new ServerHost();
  readonly #hostedServer: HostedServer;
  #isClosed = false;
  #wasListed: boolean;
  #trustsFormerCa = false;

  private constructor(files: NodeFiles, file: ServerJson, clock: Clock) {
    this.#files = files;
    this.#serverJson = file;
    this.#clock = clock;
    this.#snapshot = files.snapshot;
    this.#wasListed = files.installation?.formerUrl === file.url;
    this.#hostedServer = new HostedServer({
      directory: files.dir,
      url: file.url,
      clock,
      buildConfig: () => validatorServerConfig(files, this.#serverJson, this.#snapshot, files.natsSeed),
      onLog: ({ level, text }) => (this.#log as UncheckedLog | undefined)?.[level]('server_log', { line: text }),
    });
    this.#host.servers.add(this.#hostedServer);
    let resolveFirstAttempt = (): void => undefined;
    this.#firstAttempt = new Promise((resolve) => {
      resolveFirstAttempt = resolve;
    });
    this.#server = this.#start(resolveFirstAttempt);
  }

  /**
   * Starts the server. Resolves once it is running, or once it has to wait, for example for a free port. Resolves with
   * undefined if the node has no `server.json`.
   * @throws FileError; an error of `startNatsServer` that waiting cannot fix
   */
  static async start(files: NodeFiles, clock: Clock): Promise<OwnServer | undefined> {
    const file = readServerFile(files.dir);
    if (file === undefined) return undefined;
    const ownServer = new OwnServer(files, file, clock);
    await Promise.race([ownServer.#server, ownServer.#firstAttempt]);
    return ownServer;
  }

  /** Why this server is unavailable. Undefined while it is running, even outside this node. */
  get missing(): string | undefined {
    return this.#unavailability?.isExternal === false ? this.#unavailability.reason : undefined;
  }

  checks(): readonly HealthCheck[] {
    return [...this.#host.checks(), ...this.#checkAddress(), ...this.#checkCa()];
  }

  /** A machine that has been replaced or removed is not expected to have a certificate from the new CA. */
  #checkCa(): readonly HealthCheck[] {
    const { name, peerId, rank } = this.#files.member;
    const isListed = this.#snapshot.members.some((member) => member.peerId === peerId && member.rank === rank);
    if (!this.#trustsFormerCa || !isListed) return [];
    const reason = "it could not install the cluster's new CA, so its nats-server cannot join the others";
    const advice = `fix the cause that it logged as certificates_not_stored, and restart it. If its TLS key is outdated, use isochron replace ${name}`;
    return [checkResultBuilders(reloadCheckName).problem('failed', reason, { advice })];
  }

  /** Reports an unfinished move or replacement. An address that was never listed, as behind NAT, is not a fault. */
  #checkAddress(): readonly HealthCheck[] {
    const { member } = this.#files;
    const listedUrls = this.#snapshot.members.find(({ name }) => name === member.name)?.addresses.flatMap(toServerUrls);
    this.#wasListed ||= [...member.addresses.flatMap(toServerUrls), ...(listedUrls ?? [])].includes(this.url);
    if (!this.#wasListed || listedUrls?.[0] === undefined || listedUrls.includes(this.url)) return [];
    const reason = `its server still runs at ${this.url}, but the membership lists ${listedUrls[0]}`;
    const advice = 'stop it, copy the files that move or replace has named, and start it at the new address';
    return [checkResultBuilders(addressCheckName).problem('warning', reason, { advice })];
  }

  get url(): string {
    return this.#serverJson.url;
  }

  /**
   * The server's URL while the server is unavailable. Another process may be listening there, so it must be avoided.
   */
  get unavailableUrl(): string | undefined {
    return this.missing === undefined ? undefined : this.#serverJson.url;
  }

  async stop(): Promise<void> {
    this.#isClosed = true;
    this.#waitAbort.abort();
    await this.#host.stop();
    // A server that failed to start needs no stopping.
    const server = await this.#server.catch(() => undefined);
    await server?.stop();
  }

  /** Returns the supervisor of the server, to be added to the node's tree. */
  async child({ bus, log }: NodeWorld): Promise<ChildDefinition> {
    this.#log = log;
    if (this.missing !== undefined) log.warn('nats_server_missing', { reason: this.missing });
    this.#manageJetStreamPeers(log);
    const definition = defineNatsProcess({
      id: natsServerName,
      firstIncarnation: this.#server,
      restart: () => {
        this.#server = this.#start();
        return this.#server;
      },
      cancelStart: () => this.#waitAbort.abort(),
      isLastServer: () => false,
      bus,
      clock: this.#clock,
      onHung: (unresponsiveMs) => log.error('process_silent', { heldMs: unresponsiveMs }),
    });
    const children = [program(definition)];
    return supervisor(defineSupervisor({ name: 'server', strategy: 'one_for_one', ...hostRestartBudget, children }));
  }

  /**
   * Reloads the server's users whenever the membership changes. If this node is removed, its own credentials are
   * revoked too.
   */
  follow(system: System, openTables: NodeWorld['openTables']): void {
    system.facts.hear(membersFact, () => {
      const membership = currentSnapshot(system);
      if (membership === undefined) return;
      this.#snapshot = membership.snapshot;
      if (membership.snapshot.seq > this.#files.snapshot.seq) this.#warnOutdatedConfig();
      this.#updateServerFile();
      this.#host.follow(membership.snapshot);
      void this.#eraseSharesAfterHandover(membership.snapshot, openTables);
    });
  }

  /** A removed validator is locked out of NATS, so only its server's files show when the handover is complete. */
  async #eraseSharesAfterHandover(snapshot: Snapshot, openTables: NodeWorld['openTables']): Promise<void> {
    if (snapshot.members.some(({ name }) => name === this.#files.config.name)) return;
    while (!this.#isClosed && snapshot === this.#snapshot) {
      if (hasLeftJetStream(this.#hostedServer.config))
        return this.#hostedServer.eraseShares(snapshot, this.#log, openTables);
      await delay(this.#clock, handoverPollMs);
    }
  }

  /**
   * Warns that an externally run server cannot be given the new membership, so a removed member could still connect.
   */
  #warnOutdatedConfig(): void {
    if (this.#unavailability?.isExternal !== true) return;
    const reason =
      'the nats-server was started outside this node and does not know the new members; stop it, and this node will start its own';
    this.#unavailability = { reason, isExternal: false };
    this.#log?.warn('nats_server_missing', { reason });
  }

  /** Starts managing the JetStream peers once the server has started. */
  #manageJetStreamPeers(log: Log): void {
    const {
      dir: directory,
      config: { cluster, nats },
      memberSeed,
      natsSeed,
    } = this.#files;
    const startManaging = (): void => {
      if (this.#isClosed) return;
      this.#host.manageStorage({
        cluster,
        configuredNames: configuredServerNames(this.#files),
        snapshot: this.#snapshot,
        clock: this.#clock,
        log,
        tls: resolveTlsFiles(directory, nats.tls),
        hostSeed: natsSeed,
        storeSeed: memberSeed,
      });
    };
    void this.#server.then(startManaging, () => undefined);
  }

  /**
   * Copies the membership's route secret and operator and viewer keys to `server.json`. They must be stored, because a
   * later membership signed by version 0.1 or 0.2 would omit the keys.
   */
  #updateServerFile(): void {
    this.#trustsFormerCa = trustsFormerCa(this.#files.dir, this.#snapshot.settings);
    // The server sends its route secret to any certificate that it trusts, including one that the new CA revokes.
    const secrets = this.#trustsFormerCa ? { logins: this.#snapshot.logins } : this.#snapshot;
    const updatedFile = updatedServerFile(this.#serverJson, secrets, { ...this.#files.config, ...this.#files });
    if (isDeepStrictEqual(updatedFile, this.#serverJson)) return;
    this.#serverJson = updatedFile;
    try {
      writeFileAtomic(prepareServerFile(this.#files.dir, updatedFile));
    } catch (error) {
      this.#log?.warn('server_file_not_stored', { reason: messageOf(error) });
    }
  }

  /**
   * Starts the server, and waits for its port if necessary.
   * @param onWait called when the start has to wait
   */
  async #start(onWait?: () => void): Promise<ManagedServer> {
    this.#waitAbort = new AbortController();
    const { signal } = this.#waitAbort;
    for (;;) {
      try {
        const server = await this.#hostedServer.start();
        if (this.#unavailability !== undefined) this.#log?.info('nats_server_started', { url: this.#serverJson.url });
        this.#unavailability = undefined;
        return server;
      } catch (error) {
        const isRetryable = [PortInUseError, NatsServerMissingError, BusOptionError].some(
          (errorClass) => error instanceof errorClass,
        );
        if (!isRetryable || signal.aborted || this.#isClosed) throw error;
        await this.#recordUnavailability(messageOf(error));
        onWait?.();
        await this.#waitForRetry(error, signal);
        if (signal.aborted) throw error;
      }
    }
  }

  async #recordUnavailability(reason: string): Promise<void> {
    const { cluster, name } = this.#files.config;
    const info = await probeServerInfo(this.#serverJson.url, this.#clock, probeTimeoutMs);
    const isExternal = info?.server_name.startsWith(serverName(cluster, name)) === true;
    const hasChanged = this.#unavailability?.reason !== reason || this.#unavailability.isExternal !== isExternal;
    this.#unavailability = { reason, isExternal };
    if (hasChanged && !isExternal) this.#log?.warn('nats_server_missing', { reason });
  }

  async #waitForRetry(error: unknown, signal: AbortSignal): Promise<void> {
    if (!(error instanceof PortInUseError)) return sleepUnlessAborted(this.#clock, slowPollMs, signal);
    const [, host = '', port] = /^\[?(.*?)\]?:(\d+)$/.exec(String(error.details.address)) ?? [];
    do await sleepUnlessAborted(this.#clock, this.#unavailability?.isExternal ? slowPollMs : pollMs, signal);
    while (!signal.aborted && !(await isPortFree(Number(port), host)));
  }
}
