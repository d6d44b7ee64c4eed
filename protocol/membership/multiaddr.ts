/**
 * Parses libp2p multiaddrs and the `dnsaddr` TXT records that list them. Nodes communicate through NATS, so each
 * address is converted to a NATS server URL.
 */
import { IsochronError } from '../errors.ts';
import { checkForOctalAddress, toAsciiDomains } from '../text.ts';

/** An address is malformed, or uses a transport that NATS does not support. */
export class AddressError extends IsochronError {
  constructor(address: string, expected: string) {
    const displayText = address.length > displayLengthMax ? `${address.slice(0, displayLengthMax)}…` : address;
    super('ADDRESS_INVALID', 400, `${displayText}: expected ${expected}`, { details: { address: displayText } });
  }
}
const displayLengthMax = 120;

export interface ServerAddress {
  /** `nats://`, `tls://`, `ws://` or `wss://`, always with a port. */
  readonly url: string;
  /** The node's identity (`/p2p/…`), if the address includes one. */
  readonly node: string | undefined;
}

/** A domain that lists more addresses (`/dnsaddr/…`). */
export interface DnsaddrReferral {
  readonly domain: string;
  /** If set, only this node's addresses are used. */
  readonly node: string | undefined;
}

const expectedFormat = 'a multiaddr such as /dns4/v1.example.com/tcp/4222 or /ip4/192.0.2.1/tcp/5222/tls/ws';
const hostPatterns: Readonly<Record<string, RegExp>> = {
  ip4: /^(?:(?:25[0-5]|2[0-4]\d|1?\d?\d)(?:\.(?!$)|$)){4}$/,
  ip6: /^[0-9a-f:]*:[0-9a-f:.]*$/,
  dns: /^[a-z0-9_-]+(?:\.[a-z0-9_-]+)*$/,
};
const hostKindByProtocol: Readonly<Record<string, keyof typeof hostPatterns>> = {
  ip4: 'ip4',
  ip6: 'ip6',
  dns: 'dns',
  dns4: 'dns',
  dns6: 'dns',
};
const portMax = 65_535;
/** Maps the segments after the port to a URL scheme. For '', the scheme depends on the host. */
const schemeByProtocols: Readonly<Record<string, string>> = {
  '': '',
  tls: 'tls',
  ws: 'ws',
  'tls/ws': 'wss',
  wss: 'wss',
};

/**
 * Parses one multiaddr. A remote address becomes `tls://` even without `/tls`, because Isochron always uses TLS between
 * machines.
 * @throws AddressError
 */
export const parseMultiaddr = (text: string): ServerAddress | DnsaddrReferral => {
  const parts = toAsciiDomains(text.trim()).replace(/\/+$/, '').split('/');
  const [root, kind = '', rawHost = '', ...rest] = parts;
  const host = rawHost.toLowerCase().replace(/\.$/, '');
  const peerIdIndex = rest.findIndex((part) => part === 'p2p' || part === 'ipfs');
  const node = peerIdIndex < 0 ? undefined : rest[peerIdIndex + 1];
  const path = peerIdIndex < 0 ? rest : rest.slice(0, peerIdIndex);
  if (root !== '' || (peerIdIndex >= 0 && (node === undefined || rest.length > peerIdIndex + 2)))
    throw new AddressError(text, expectedFormat);
  if (kind === 'dnsaddr' && path.length === 0 && isDomain(host)) return { domain: host, node };
  const octalAddressError = checkForOctalAddress(host);
  if (octalAddressError !== undefined) throw new AddressError(text, octalAddressError);
  if (!hostPatterns[hostKindByProtocol[kind] ?? '']?.test(host)) throw new AddressError(text, expectedFormat);
  return { url: buildServerUrl(text, kind === 'ip6' ? `[${host}]` : host, path), node };
};

/** Checks whether the text is a bootstrap address: a multiaddr, or a domain that lists multiaddrs. */
export const isBootstrapAddress = (text: string): boolean => {
  if (!text.startsWith('/')) return isDomain(toAsciiDomains(text).toLowerCase());
  try {
    return parseMultiaddr(text) !== undefined;
  } catch {
    return false;
  }
};

/** Returns the NATS URL for an address, or an empty list if nodes cannot connect to it directly. */
export const toServerUrls = (address: string): readonly string[] => {
  if (!isBootstrapAddress(address)) return [];
  const parsed = parseMultiaddr(address);
  return 'url' in parsed && !parsed.url.startsWith('ws') ? [parsed.url] : [];
};

/** Checks whether the text is a valid domain name for a TXT lookup. */
const isDomain = (text: string): boolean => text.length <= domainLengthMax && hostPatterns.dns?.test(text) === true;
const domainLengthMax = 253;

const buildServerUrl = (
  text: string,
  host: string,
  [transport, port = '', ...upperProtocols]: readonly string[],
): string => {
  const scheme =
    schemeByProtocols[upperProtocols.filter((part, i) => part !== 'sni' && upperProtocols[i - 1] !== 'sni').join('/')];
  const isPort = /^\d{1,5}$/.test(port) && Number(port) >= 1 && Number(port) <= portMax;
  if (transport !== 'tcp')
    throw new AddressError(text, `/tcp/ after the host, because NATS supports no other transport`);
  if (!isPort || scheme === undefined) throw new AddressError(text, expectedFormat);
  // Require a valid IPv4 address, because a host name such as `127.example.com` is not a loopback address.
  const isLoopback =
    host === 'localhost' || host === '[::1]' || (host.startsWith('127.') && hostPatterns.ip4?.test(host));
  const url = `${scheme || (isLoopback ? 'nats' : 'tls')}://${host}:${Number(port)}`;
  // Let the URL parser reject the invalid addresses that the IPv6 pattern accepts, such as `::::`.
  if (!URL.canParse(url)) throw new AddressError(text, expectedFormat);
  return url;
};

/** The addresses found in a TXT record. */
export interface TxtAddresses {
  readonly addresses: readonly (ServerAddress | DnsaddrReferral)[];
  /** One error for each unusable address in the record. */
  readonly errors: readonly AddressError[];
}

/**
 * Parses a TXT record that contains `dnsaddr=/…` entries or bare multiaddrs, separated by spaces or commas. Quotes
 * typed into a DNS provider's form are ignored. Unrelated records yield no addresses.
 */
export const parseTxtRecord = (record: string): TxtAddresses => {
  const addresses: (ServerAddress | DnsaddrReferral)[] = [];
  const errors: AddressError[] = [];
  for (const word of record.replace(/dnsaddr\s*=\s*/gi, ' dnsaddr=').split(/[\s,;"'\\]+/)) {
    const text = word.replace(/^dnsaddr=/, '');
    if (!text.startsWith('/') && text === word) continue;
    try {
      addresses.push(parseMultiaddr(text));
    } catch (error) {
      if (!(error instanceof AddressError)) throw error;
      errors.push(error);
    }
  }
  return { addresses, errors };
};
