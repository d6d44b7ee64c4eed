/**
 * Applies configuration changes to a running nats-server. Reloads are debounced and retried. After some changes, the
 * server also renews its routes (its connections to the other servers), to work around lost subscriptions.
 */

import { existsSync, readFileSync } from 'node:fs';
import { isIPv6 } from 'node:net';
import { isDeepStrictEqual } from 'node:util';
import { natsConfig, type ServerConfig } from '../../../bus/nats/serverConfig.ts';
import { toHex } from '../../../protocol/bytes.ts';
import { sha256 } from '../../../protocol/crypto.ts';
import type { Clock } from '../../../timing/clock.ts';
import { Timeout } from '../../../timing/timeout.ts';
import { hasLeftJetStream } from './serverIdentity.ts';

/**
 * Returns the text of `nats.conf`. It includes a digest of the certificates, so that new certificates trigger a reload.
 */
export const renderNatsConf = (config: ServerConfig): string => {
  const { caFile = '', certFile = '' } = config.tls ?? {};
  const certificates = [caFile, certFile].filter((file) => existsSync(file)).map((file) => readFileSync(file));
  const digestComment =
    certificates.length === 0 ? '' : `# Certificates ${toHex(sha256(Buffer.concat(certificates))).slice(0, 16)}\n`;
  return natsConfig(config) + digestComment;
};

/**
 * The delay before a new configuration is applied. A reload discards the server's reply permissions, so in-flight
 * replies would be lost, and many requests are in flight just after a membership change.
 */
const reloadAfterMs = 250;
/**
 * nats-server 2.9 loses the subscriptions of other servers' clients when it disconnects a user, and when a route is
 * established while either end is reloading, as happens after a new route secret. New routes repair that, so each
 * server in turn drops its routes for a while and lets the others reconnect.
 *
 * This is the delay before the first turn. A route that was refused because one end still had the old secret is retried
 * after a second, and must be up by then.
 */
const renewRoutesAfterMs = 2_000;
/** How long a server drops its routes. The other servers retry a lost route after a second. */
const routeDowntimeMs = 2_000;
/** The delay between the route renewals of consecutive servers. It lets one server finish before the next starts. */
const routeRenewalStaggerMs = 2_500;

/** The delay before retrying a failed reload, for example on a full disk. */
const retryAfterMs = 5_000;

/**
 * Returns how long this many servers need to route all messages again after a user was removed or the route secret
 * changed. Until then, some requests may get no reply.
 */
export const routeRecoveryMs = (serverCount: number): number =>
  reloadAfterMs + renewRoutesAfterMs + (serverCount - 1) * routeRenewalStaggerMs;

/**
 * Returns this server's position in the rolling route renewal, or undefined if it is skipped. The last server is
 * skipped because its peers have already renewed all of its routes. Spare JetStream servers, which have no users, are
 * skipped because no peer would reconnect to them. The server of a removed validator goes last.
 */
const routeRenewalIndex = ({ routes, users }: ServerConfig): number | undefined => {
  const validators = users.filter(({ role }) => role === 'validator').map(({ name }) => name);
  if (routes === undefined || validators.length === 0) return undefined;
  const lastIndex = validators.length - 1;
  const renewalIndex = validators.indexOf(routes.server);
  if (renewalIndex < 0) return lastIndex;
  return renewalIndex === lastIndex ? undefined : renewalIndex;
};

/**
 * Replaces all routes with one route to the server itself, which nats-server ignores. An empty list could crash
 * nats-server 2.15.1: if the server is removed as a peer just before the reload, it tries to re-enable JetStream, which
 * fails without any route.
 */
const withoutPeerRoutes = (config: ServerConfig): ServerConfig => {
  const { routes, host = '127.0.0.1' } = config;
  if (routes === undefined) return config;
  const ownHost = ['0.0.0.0', '::', '[::]'].includes(host) ? '127.0.0.1' : host;
  const address = `${isIPv6(ownHost) ? `[${ownHost}]` : ownHost}:${routes.port}`;
  return { ...config, routes: { ...routes, others: [address] } };
};

export interface ReloadStatus {
  /** Whether the server has yet to confirm the newest configuration. */
  readonly isPending: boolean;
  /** Why the last reload failed, until one succeeds. */
  readonly failure: string | undefined;
}

export class ServerReloader {
  /** Replaces the configuration of the running server. Returns false if that must be retried. */
  readonly #applyConfig: (text: string) => boolean;
  #configText: string;
  #config: ServerConfig | undefined;
  #isScheduled = false;
  #isUnconfirmed = false;
  #failure: string | undefined;
  #needsRouteRenewal = false;
  #areRoutesDropped = false;
  readonly #nextStep: Timeout;

  constructor(clock: Clock, initialConfig: ServerConfig | string, applyConfig: (text: string) => boolean) {
    this.#nextStep = new Timeout(clock);
    this.#applyConfig = applyConfig;
    this.#config = typeof initialConfig === 'string' ? undefined : initialConfig;
    this.#configText = typeof initialConfig === 'string' ? initialConfig : renderNatsConf(initialConfig);
  }

  /**
   * Schedules a reload. Of several changes in quick succession, only the last one is applied.
   * @param areServersCurrent whether all servers are known to run 2.15 or later, and so keep their subscriptions when a
   * device is disconnected. One older server is enough to need every renewal, because its peers may renew its routes.
   */
  scheduleReload(newConfig: ServerConfig, areServersCurrent = false): void {
    const hasUser = (natsKey: string): boolean => newConfig.users.some((user) => user.natsKey === natsKey);
    const removedUsers = this.#config?.users.filter(({ natsKey }) => !hasUser(natsKey)) ?? [];
    const mayLoseSubscriptions = removedUsers.some(({ role }) => role !== 'device' || !areServersCurrent);
    const hasNewSecret = this.#config?.routes?.secret !== newConfig.routes?.secret;
    const renewalIndex = routeRenewalIndex(newConfig);
    this.#needsRouteRenewal ||= (mayLoseSubscriptions || hasNewSecret) && renewalIndex !== undefined;
    this.#areRoutesDropped = false;
    this.#isScheduled ||= !isDeepStrictEqual(this.#config, newConfig);
    this.#config = newConfig;
    this.#nextStep.start(reloadAfterMs, () => {
      if (this.#reload() && this.#needsRouteRenewal)
        this.#nextStep.start(renewRoutesAfterMs + (renewalIndex ?? 0) * routeRenewalStaggerMs, () =>
          this.#renewRoutes(),
        );
    });
  }

  /** Reloads even though the configuration has not changed, unless the server has left JetStream. */
  repeatReload(): void {
    if (this.#config === undefined || hasLeftJetStream(this.#config)) return;
    this.#configText = '';
    if (!this.#isScheduled) this.#reload();
  }

  get status(): ReloadStatus {
    return { isPending: this.#isScheduled || this.#isUnconfirmed, failure: this.#failure };
  }

  /** Learns the outcome of a reload, which nats-server reports only in its log. */
  onLogLine(line: string): void {
    const [outcome, failure] =
      /^\[\d+\] \S+ \S+ \[(?:INF\] Reloaded server configuration|ERR\] Failed to reload server configuration: (.*))/.exec(
        line,
      ) ?? [];
    const config = this.#config;
    if (outcome === undefined || config === undefined) return;
    this.#isUnconfirmed = false;
    this.#failure = failure;
    if (failure === undefined) return;
    // The same text must be applied again, because the cause may be in another file, such as a certificate's key.
    this.#configText = '';
    this.#nextStep.start(retryAfterMs, () => this.scheduleReload(config));
  }

  stop(): void {
    this.#nextStep.cancel();
  }

  #renewRoutes(): void {
    this.#areRoutesDropped = true;
    if (!this.#reload()) return;
    this.#nextStep.start(routeDowntimeMs, () => {
      this.#areRoutesDropped = false;
      if (this.#reload()) this.#needsRouteRenewal = false;
    });
  }

  /** Returns false if the reload failed, for example on a full disk. The whole change is then retried later. */
  #reload(): boolean {
    const config = this.#config;
    if (config === undefined) return true;
    const text = renderNatsConf({
      ...(this.#areRoutesDropped ? withoutPeerRoutes(config) : config),
      // A reload would otherwise restart JetStream on a removed peer, which would then look like a current one.
      isJetStreamDisabled: config.isJetStreamDisabled || hasLeftJetStream(config),
    });
    this.#isScheduled = false;
    if (text === this.#configText) return true;
    this.#isUnconfirmed = this.#applyConfig(text);
    this.#configText = this.#isUnconfirmed ? text : '';
    if (this.#isUnconfirmed) return true;
    this.#failure = 'nats.conf cannot be written';
    this.#nextStep.start(retryAfterMs, () => this.scheduleReload(config));
    return false;
  }
}
