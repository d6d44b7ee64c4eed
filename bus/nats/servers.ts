/** Parses and validates server URLs and the credentials in them. Remote connections require TLS. */
import { checkServerIdentity, type PeerCertificate } from 'node:tls';
import { checkForOctalAddress, toAsciiDomains } from '../../protocol/text.ts';
import type { KnownTime } from '../../protocol/validity.ts';
import { BusOptionError, TlsRequiredError } from '../errors.ts';

/** TLS settings, as paths of PEM files. Without a CA, the system's certificate authorities are used. */
export interface BusTls {
  /** The path of a PEM file with the CA certificates to trust. */
  readonly caFile?: string;
  /** The CA certificates as PEM text, instead of `caFile`. */
  readonly ca?: string;
  /** The name that the certificate must match, for servers whose address may change. */
  readonly name?: string;
  /** The path of the client certificate, for servers that require mutual TLS. */
  readonly certFile?: string;
  /** The path of the private key for `certFile`. */
  readonly keyFile?: string;
  /** Accepts exactly the server certificates with these SHA-256 fingerprints (lower-case hex), instead of using a CA. */
  readonly fingerprints?: readonly string[];
}

/** The name of the JetStream account on every nats-server of a cluster. */
export const storeAccount = 'STORE';

/** The system account subject on which every server reports its statistics. */
export const statsSubject = '$SYS.REQ.SERVER.PING.STATSZ';

/** The timeout for authentication, including the TLS handshake. On a slow link, each round trip takes seconds. */
export const loginTimeoutMs = 10_000;

export interface ServerTlsOptions extends BusTls {
  readonly checkServerIdentity: (name: string, certificate: PeerCertificate) => Error | undefined;
  /**
   * Called if a server's certificate is not valid until `validFrom`, which means that this machine's clock is behind.
   */
  readonly onClockBehind: (validFrom: Date) => void;
  /** Returns a node's cluster time, which decides whether a certificate has expired. Default: the system clock. */
  readonly knownTime?: () => KnownTime;
}

/** The credentials before the `@` in a URL. As in other NATS clients, they are `user:password` or a token. */
export interface UrlCredentials {
  readonly user?: string;
  readonly pass?: string;
  readonly token?: string;
}

export interface CheckedServers {
  /** The distinct addresses as `host:port`, which is the form that nats.js expects. */
  readonly servers: readonly string[];
  /** The URLs without credentials, for display in logs and error messages. */
  readonly shown: string;
  readonly login: UrlCredentials;
  readonly tls: ServerTlsOptions | undefined;
}

/** Splits server URLs that may be given as comma-separated lists. */
export const splitServerUrls = (servers: string | readonly string[]): readonly string[] =>
  [servers]
    .flat()
    .flatMap((entry) => entry.split(','))
    .map((url) => url.trim())
    .filter((url) => url !== '');

/**
 * Removes credentials from URLs for logs and messages. Everything up to the last `@` is removed, even if it is
 * malformed.
 */
export const withoutCredentials = (urls: string): string => urls.replace(/^(\w+:\/\/)?.*@/s, '$1');

/**
 * Parses and validates the server URLs and their TLS settings.
 * @throws TlsRequiredError, or BusOptionError if `servers` is invalid
 */
export const checkServers = (options: {
  readonly servers: string | readonly string[];
  readonly tls?: BusTls;
  readonly insecure?: boolean;
  readonly onClockBehind?: (validFrom: Date) => void;
  readonly knownTime?: () => KnownTime;
}): CheckedServers => {
  const urls = splitServerUrls(options.servers).map(parseServer);
  const [first] = urls;
  if (first === undefined) throw new BusOptionError('servers', 'at least one');
  const usesTls = options.tls !== undefined || urls.some(({ tls }) => tls);
  const remoteServer = urls.find(({ hostname }) => !isLoopback(hostname));
  if (remoteServer !== undefined && !usesTls && options.insecure !== true) throw new TlsRequiredError(remoteServer.url);
  const tlsCallbacks = {
    checkServerIdentity: createIdentityCheck(
      options.tls?.name === undefined
        ? urls.map(({ hostname }) => hostname.replace(/^\[|\]$/g, ''))
        : [options.tls.name],
    ),
    onClockBehind: options.onClockBehind ?? (() => undefined),
    ...(options.knownTime && { knownTime: options.knownTime }),
  };
  return {
    servers: [...new Set(urls.map(({ host }) => host))],
    shown: urls.map(({ url }) => url).join(', '),
    login: first.login,
    tls: usesTls ? { ...options.tls, ...tlsCallbacks } : undefined,
  };
};

/**
 * Checks that the certificate matches one of these hosts. nats.js does not pass an IP address to Node, which would then
 * expect a certificate for `localhost`.
 */
const createIdentityCheck =
  (hosts: readonly string[]) =>
  (_name: string, certificate: PeerCertificate): Error | undefined => {
    const errors = hosts.map((host) => checkServerIdentity(host, certificate));
    return errors.includes(undefined) ? undefined : errors[0];
  };

interface ServerUrl {
  /** The URL without credentials. */
  readonly url: string;
  readonly login: UrlCredentials;
  readonly host: string;
  readonly hostname: string;
  readonly tls: boolean;
}

const defaultPort = 4222;

const portMax = 65_535;
const isPort = (text: string | undefined): boolean =>
  text === undefined || (Number(text) >= 1 && Number(text) <= portMax);

const parseServer = (text: string, _index: number, allUrls: readonly string[]): ServerUrl => {
  const url = toAsciiDomains(withoutCredentials(text));
  // The groups are the optional scheme, the host (an IPv6 address is in brackets) and the optional port.
  const match = /^(?:(nats|tls):\/\/)?(\[[0-9a-fA-F:.]+\]|[^/:@\s[\]]+)(?::(\d{1,5}))?\/?$/.exec(url);
  const [, scheme, hostname, port] = match ?? [];
  const login = parseCredentials(/^(?:\w+:\/\/)?(.*)@/s.exec(text)?.[1]);
  const octalAddressError = checkForOctalAddress(hostname ?? '');
  if (octalAddressError !== undefined) throw new BusOptionError('servers', octalAddressError);
  if (hostname !== undefined && isPort(port) && login !== undefined)
    return { url, login, host: `${hostname}:${port ?? defaultPort}`, hostname, tls: scheme === 'tls' };
  // A comma in a password may have split the URL, so the error must not quote any part of it.
  const detail = allUrls.some((entry) => entry.includes('@'))
    ? 'with special characters in credentials percent-encoded (%2C, %2F, %3A and %40 for , / : and @)'
    : `got ${text.slice(0, 200)}`;
  throw new BusOptionError('servers', `nats://host:port or tls://host:port, ${detail}`);
};

/** Parses the credentials of a URL. Returns undefined if they are malformed. */
const parseCredentials = (text: string | undefined): UrlCredentials | undefined => {
  if (text === undefined) return {};
  if (/[/@]/.test(text)) return undefined;
  try {
    const [first = '', ...rest] = text.split(':').map(decodeURIComponent);
    return rest.length === 0 ? { token: first } : { user: first, pass: rest.join(':') };
  } catch {
    // The percent-encoding is invalid, which the caller reports without quoting the credentials.
    return undefined;
  }
};

/** Returns whether a URL's host is an IP address, which TLS does not accept as a server name. */
export const isIpAddress = (hostname: string): boolean => /^[\d.]+$|:/.test(hostname);

/** Returns whether a host is a loopback address: `localhost`, 127.0.0.0/8 or ::1. */
export const isLoopback = (hostname: string): boolean =>
  hostname === 'localhost' ||
  hostname === '[::1]' ||
  hostname === '::1' ||
  /^127\.\d{1,3}\.\d{1,3}\.\d{1,3}$/.test(hostname);
