/**
 * Generates a cluster's nats-server configuration: an nkey user for each member and operator, permissions by role,
 * JetStream and WebSocket. `isochron init` and `isochron up` write it.
 *
 * Each validator runs a nats-server, and routes join them into a NATS cluster. Permissions, replies and queue groups
 * work across routes, and a node whose server dies fails over to the next one after half a second. JetStream needs a
 * quorum, so three servers tolerate one failure and two tolerate none. Trade-off: each server uses 15 MB.
 *
 * Routes authenticate with a secret that all validators share, because nats-server 2.9 does not accept nkeys there.
 * Anyone who has one validator's `server.json` can therefore send anything to the cluster.
 */
import { toHex, utf8 } from '../../protocol/bytes.ts';
import type { RpcMethodTable } from '../../protocol/declaration.ts';
import { keepAliveMinMs } from '../../protocol/intervals.ts';
import type { Role } from '../../protocol/roles.ts';
import { BusOptionError, TlsRequiredError } from '../errors.ts';
import { permissionsFor } from '../permissions.ts';
import { transferMaxMs } from './keepAlive.ts';
import { isLoopback, loginTimeoutMs, statsSubject, storeAccount } from './servers.ts';

/** The number of replies allowed per request. A higher limit slows nats-server 2.9 from 120 000 to 6 500 messages/s. */
const repliesMax = 1;
/** The permission to reply expires after this time. The longest request timeout is 55 s. */
const replyPermissionExpiry = '1m';
/** The default `max_payload` of nats-server. Bulk data is sent in chunks, with one request per chunk. */
const maxPayloadDefault = 1_048_576;
/** JetStream's default memory and disk limits. */
const storeMemoryDefaultMb = 64;
const storeFileDefaultMb = 1_024;

/** One NATS user. */
export interface ServerUser {
  /** A node name, or `host`, `operator` or `viewer`. */
  readonly name: string;
  readonly role: Role;
  /** The user's public nkey (`U…`). */
  readonly natsKey: string;
  /** The user's public nkey in the JetStream account, if it has access. */
  readonly storeKey?: string;
}

export interface ServerTls {
  readonly certFile: string;
  readonly keyFile: string;
  readonly caFile?: string;
}

/**
 * A NATS account. Users in different accounts can communicate only on subjects that one exports and the other imports.
 */
export interface ServerAccount {
  readonly name: string;
  readonly hasJetStream?: boolean;
  readonly users: readonly AccountUser[];
  /** The services and streams that other accounts may import. */
  readonly exports?: readonly AccountExport[];
  readonly imports?: readonly (AccountExport & {
    readonly account: string;
    /** The subject under which the import appears in this account. */
    readonly as?: string;
  })[];
}

interface AccountUser {
  readonly name: string;
  readonly natsKey: string;
  /** The allowed subjects. Default: all subjects in the account. */
  readonly publish?: readonly string[];
  readonly subscribe?: readonly string[];
}

export interface AccountExport {
  readonly kind: 'service' | 'stream';
  readonly subject: string;
}

/** The routes between the servers of a cluster. */
interface ServerRoutes {
  /** The name of the validator that runs this server. It must be unique among the servers. */
  readonly server: string;
  /** The suffix of the server's name and store, which makes JetStream see a new peer. It is a validator's rank. */
  readonly life?: number | undefined;
  readonly port: number;
  /**
   * The `host:port` at which the other servers reach this one. Without it, servers gossip the IP address that a route
   * came from, which does not match a certificate issued for a host name, and retry it forever.
   */
  readonly advertise?: string;
  /** The route password, which is the same on every server. Anyone who knows it can send anything to the cluster. */
  readonly secret: string;
  /** The route addresses of the other servers, as `host:port`. */
  readonly others: readonly string[];
  /** The route addresses in `server.json`, which are used for the servers that the membership has no address for. */
  readonly configured?: readonly string[];
}

export interface ServerConfig {
  readonly cluster: string;
  readonly users: readonly ServerUser[];
  /** JetStream's storage directory, or undefined to disable JetStream. Each server in a cluster has its own. */
  readonly storeDirectory?: string;
  /** Turns JetStream off but retains its account, so that its users can still connect through this server. */
  readonly isJetStreamDisabled?: boolean;
  /** Whether the server only votes in JetStream's elections, and has no influence on streams. */
  readonly isVoterOnly?: boolean;
  readonly tags?: readonly string[];
  /** JetStream's memory and disk limits. */
  readonly storeMemoryMb?: number;
  readonly storeFileMb?: number;
  /** The interval between pings to an idle client. Default: three seconds. */
  readonly keepAliveMs?: number;
  /** Whether a client may take a minute to send or receive one message. */
  readonly allowsSlowTransfers?: boolean;
  readonly routes?: ServerRoutes;
  /** Replaces the accounts of a cluster, for a folder server. It does not sync each write, since replicas refill it. */
  readonly accounts?: readonly ServerAccount[];
  /** The public nkey of the system account's only user, which may query the servers and remove JetStream peers. */
  readonly systemKey?: string;
  /** The address to listen on. Default: 127.0.0.1. Addresses other than loopback require `tls`. */
  readonly host?: string;
  /** The client port, or -1 for a random port. Default: 4222. */
  readonly port?: number;
  /** The WebSocket port, or -1 for a random port. Default: WebSocket is disabled. */
  readonly websocketPort?: number;
  /** The origins that may connect over WebSocket. Default: any origin with valid credentials. */
  readonly websocketOrigins?: readonly string[];
  readonly maxPayload?: number;
  /** The table of RPC methods from which permissions are generated. Tests may replace it. */
  readonly verbs?: RpcMethodTable;
  readonly tls?: ServerTls;
}

/** JetStream places no new replica on a server with this tag. */
export const noPlacementTag = '!jetstream';

/** The authentication timeout. The server's default of two seconds is too short for a slow link or a busy machine. */
const authTimeoutSeconds = loginTimeoutMs / 1_000;

/**
 * Returns the text of a `nats.conf`.
 * @throws BusOptionError, BusNameError, TlsRequiredError (for a non-loopback address without certificates)
 */
export const natsConfig = (config: ServerConfig): string => {
  const { cluster, host = '127.0.0.1', port = 4222, tls, routes, storeDirectory } = config;
  const generationSuffix = routes?.life === undefined ? '' : `-${routes.life}`;
  if (!isLoopback(host) && tls === undefined) throw new TlsRequiredError(host);
  return [
    `# Cluster ${cluster}: generated from its membership. Changes here are lost when it is generated again.`,
    `server_name: ${quote(routes === undefined ? `isochron-${cluster}` : serverName(cluster, routes.server + generationSuffix))}`,
    `host: ${quote(withoutBrackets(host))}`,
    `port: ${checkPort('port', port)}`,
    `max_payload: ${config.maxPayload ?? maxPayloadDefault}`,
    ...optionalLines(tls, tlsLines),
    ...optionalLines(storeDirectory, (directory) => jetStreamLines(directory + generationSuffix, config)),
    ...accountsBlock(config.accounts ?? clusterAccounts(config)),
    ...optionalLines(config.tags, (tags) => [`server_tags: ${inlineList(tags)}`]),
    ...(config.accounts === undefined ? pingLines(config) : slowClientLines),
    ...optionalLines(routes, (settings) => [...reconnectLogLines, ...routeLines(config, host, settings)]),
    ...optionalLines(config.websocketPort, (websocketPort) => websocketLines(websocketPort, host, config)),
    ...configBlock('authorization', [
      `timeout: ${authTimeoutSeconds}`,
      ...configList(
        'users',
        config.users.flatMap((user) => userLines(config, user)),
      ),
    ]),
    '',
  ].join('\n');
};

/** Returns the `server_name` that identifies a server within its cluster. */
export const serverName = (cluster: string, server: string): string => `isochron-${cluster}-${server}`;

/**
 * Checks whether a reported name refers to this server. The name has a numeric suffix if the server joined an existing
 * cluster.
 */
export const isServerNamed = (server: string, name: string): boolean =>
  name === server || (name.startsWith(`${server}-`) && /^\d+$/.test(name.slice(server.length + 1)));

/**
 * Detects a dead client or route after three intervals instead of the default eight minutes, during which the server
 * would still route requests to it. A lost route is then retried every second.
 */
const pingsMax = 2;

/**
 * A client cannot answer a ping in the middle of a message, and the server does not count an incomplete message as
 * activity. A slow upload therefore needs as many pings as fit into its duration.
 */
const pingLines = ({ allowsSlowTransfers, keepAliveMs = keepAliveMinMs }: ServerConfig): readonly string[] => [
  pingIntervalLine(keepAliveMs),
  ...(allowsSlowTransfers
    ? [`ping_max: ${Math.ceil(transferMaxMs / keepAliveMs)}`, `write_deadline: "${transferMaxMs / 1_000}s"`]
    : [`ping_max: ${pingsMax}`]),
];

const pingIntervalLine = (intervalMs: number): string => `ping_interval: "${intervalMs / 1_000}s"`;

/** Keeps the pings on routes frequent when those to clients are rare. `syncLines` explains the second line. */
const routePingLines = [
  pingIntervalLine(keepAliveMinMs),
  'name: $ping_interval # overridden below; lets an older nats-server ignore the previous line',
];

/** Keeps the detection of a dead route fast when clients get more time. */
const routePingLimitLines = [
  `ping_max: ${pingsMax}`,
  'name: $ping_max # overridden below; lets an older nats-server ignore the previous line',
];

/**
 * A folder server's client can need a minute to transfer one message. It cannot answer a ping while it is sending, and
 * the server's write blocks while it is receiving.
 */
const slowClientLines = ['ping_interval: "30s"', 'ping_max: 4', 'write_deadline: "10m"'];

const tlsLines = ({ certFile, keyFile, caFile }: ServerTls): readonly string[] =>
  configBlock('tls', [
    `cert_file: ${quote(certFile)}`,
    `key_file: ${quote(keyFile)}`,
    `timeout: ${authTimeoutSeconds}`,
    ...optionalLines(caFile, (file) => [`ca_file: ${quote(file)}`]),
  ]);

const websocketLines = (port: number, host: string, { websocketOrigins = [], tls }: ServerConfig): readonly string[] =>
  configBlock('websocket', [
    `host: ${quote(withoutBrackets(host))}`,
    `port: ${checkPort('websocketPort', port)}`,
    `handshake_timeout: "${authTimeoutSeconds}s"`,
    ...(tls === undefined ? ['no_tls: true'] : tlsLines(tls)),
    ...(websocketOrigins.length === 0 ? [] : [`allowed_origins: ${inlineList(websocketOrigins)}`]),
  ]);

const userLines = ({ cluster, verbs }: ServerConfig, { name, role, natsKey }: ServerUser): readonly string[] => {
  const {
    publish,
    publishDenied,
    subscribe,
    denied: deniedSubjects,
    responds: mayReply,
  } = permissionsFor(cluster, name, role, verbs);
  const permissions = configBlock('permissions', [
    ...configBlock('publish', [
      ...configList('allow', publish.map(quote)),
      ...(publishDenied.length === 0 ? [] : configList('deny', publishDenied.map(quote))),
    ]),
    ...configBlock('subscribe', [
      ...configList('allow', subscribe.map(quote)),
      ...(deniedSubjects.length === 0 ? [] : configList('deny', deniedSubjects.map(quote))),
    ]),
    ...(mayReply ? [`allow_responses: { max: ${repliesMax}, expires: ${quote(replyPermissionExpiry)} }`] : []),
  ]);
  return [`{ # ${name} (${role})`, ...indent([`nkey: ${checkKey(name, natsKey)}`, ...permissions]), '}'];
};

// ── Routes ──────────────────────────────────────────────────────────────────

/**
 * Limits the logging of failed route connections. An unreachable server is retried every second, possibly for days, and
 * by default every attempt is logged.
 */
const reconnectLogLines = ['reconnect_error_reports: 600'];

/**
 * The user name for route connections, which use a password because nats-server 2.9 does not support nkeys on routes.
 */
const routeUser = 'server';

/**
 * Keeps a server from reporting that it cannot create a stream. The leader would delete that stream on all servers if
 * it seems to be new, as it does after a repeated create request to nats-server 2.9, or to a clock that is behind.
 */
const voterOnlyLines = ['permissions { export { deny: ["$SYS.JSC.STREAM.ASSIGNMENT.RESULT"] } }'];

const routeLines = (
  { allowsSlowTransfers, cluster, tls, isVoterOnly, keepAliveMs = keepAliveMinMs }: ServerConfig,
  host: string,
  { advertise, port, secret, others: peerRoutes }: ServerRoutes,
): readonly string[] =>
  configBlock('cluster', [
    ...(keepAliveMs > keepAliveMinMs ? routePingLines : []),
    ...(allowsSlowTransfers ? routePingLimitLines : []),
    `name: ${quote(`isochron-${cluster}`)}`,
    `host: ${quote(withoutBrackets(host))}`,
    `port: ${checkPort('routes.port', port)}`,
    ...optionalLines(advertise, (address) => [`advertise: ${quote(address)}`]),
    // Do not advertise server addresses to clients. They have their own list, with addresses that they can reach.
    'no_advertise: true',
    ...(isVoterOnly ? voterOnlyLines : []),
    ...configBlock('authorization', [
      `user: ${routeUser}`,
      `password: ${quote(secret)}`,
      `timeout: ${authTimeoutSeconds}`,
    ]),
    ...optionalLines(tls, tlsLines),
    ...configList(
      'routes',
      peerRoutes.map((address) => quote(`nats-route://${routeUser}:${secret}@${address}`)),
    ),
  ]);

// ── JetStream and accounts ──────────────────────────────────────────────────

/**
 * Makes the server sync every write before it acknowledges it. By default it syncs every two minutes. nats-server 2.9
 * rejects this setting as unknown unless it is used as a variable, so the second line uses it, and a later line
 * overrides that value. One file therefore works with every version, including on a machine that we cannot inspect.
 */
const syncLines = [
  'sync_interval: always',
  'max_memory_store: $sync_interval # overridden below; lets nats-server 2.9 ignore the previous line',
];

/** A running server rejects a reload that changes these settings, which earlier releases did not write. */
export const startupOnlySettings = {
  handshakeTimeout: /^ *handshake_timeout: .*\n/m,
  sync: /^ *sync_interval: .*\n.*\$sync_interval.*\n/m,
} as const;

const jetStreamLines = (directory: string, config: ServerConfig): readonly string[] =>
  configBlock('jetstream', [
    ...(config.isJetStreamDisabled ? ['enabled: false'] : []),
    `store_dir: ${quote(directory)}`,
    ...(config.accounts === undefined ? syncLines : []),
    `max_memory_store: ${config.storeMemoryMb ?? storeMemoryDefaultMb}MB`,
    `max_file_store: ${config.storeFileMb ?? storeFileDefaultMb}MB`,
  ]);

/**
 * Servers before 2.9.23 and 2.10.2 admit clients without credentials if `$SYS` is the only account (CVE-2023-47090), so
 * an unused account is added in that case.
 */
const accountsBlock = (accounts: readonly ServerAccount[]): readonly string[] => {
  const unusedAccounts = accounts.every(({ name }) => name === '$SYS') ? [{ name: 'UNUSED', users: [] }] : [];
  return configBlock('accounts', [...accounts, ...unusedAccounts].flatMap(accountLines));
};

/**
 * Returns the default accounts. JetStream gets a separate account without imports or exports. If it shared the nodes'
 * account, any JetStream user could make the server publish stored data on any subject (bus/permissions.ts).
 */
const clusterAccounts = (config: ServerConfig): readonly ServerAccount[] => [
  {
    name: storeAccount,
    hasJetStream: true,
    users: config.users.flatMap(({ name, storeKey }) => (storeKey === undefined ? [] : [{ name, natsKey: storeKey }])),
  },
  ...systemAccounts(config),
];

const systemAccounts = ({ systemKey }: ServerConfig): readonly ServerAccount[] =>
  systemKey === undefined ? [] : [{ name: '$SYS', users: [{ ...systemUser, natsKey: systemKey }] }];

/** The system user may send only the requests of storage/jetstream/peers.ts and of `fetchServerStats`. */
const systemUser = {
  name: 'system',
  publish: [
    '$SYS.REQ.SERVER.PING.JSZ',
    statsSubject,
    '$JS.API.SERVER.REMOVE',
    '$JS.API.SERVER.EVACUATE',
    '$JS.API.META.RESCUE',
    '$JS.API.META.LEADER.STEPDOWN',
  ],
  subscribe: ['_INBOX.>'],
};

const accountLines = ({ exports = [], hasJetStream, imports = [], name, users }: ServerAccount): readonly string[] =>
  configBlock(quote(name), [
    ...(hasJetStream === true ? ['jetstream: enabled'] : []),
    ...configList('users', users.map(accountUserLine)),
    ...configList(
      'exports',
      exports.map(({ kind, subject }) => `{ ${kind}: ${quote(subject)} }`),
    ),
    ...configList(
      'imports',
      imports.map(({ account, as, kind, subject }) => {
        const from = `{ account: ${quote(account)}, subject: ${quote(subject)} }`;
        return `{ ${kind}: ${from}${as === undefined ? '' : `, to: ${quote(as)}`} }`;
      }),
    ),
  ]);

const accountUserLine = ({ name, natsKey, publish, subscribe }: AccountUser): string => {
  const allowedSubjects = [
    ...optionalLines(publish, (subjects) => [`publish: ${inlineList(subjects)}`]),
    ...optionalLines(subscribe, (subjects) => [`subscribe: ${inlineList(subjects)}`]),
  ];
  const permissions = allowedSubjects.length === 0 ? '' : `, permissions: { ${allowedSubjects.join(', ')} }`;
  return `{ nkey: ${checkKey(name, natsKey)}${permissions} } # ${name}`;
};

// ── Configuration syntax ────────────────────────────────────────────────────

const configBlock = (name: string, lines: readonly string[]): readonly string[] => [`${name} {`, ...indent(lines), '}'];
const configList = (name: string, lines: readonly string[]): readonly string[] => [`${name}: [`, ...indent(lines), ']'];
const inlineList = (texts: readonly string[]): string => `[${texts.map(quote).join(', ')}]`;
const indent = (lines: readonly string[]): readonly string[] => lines.map((line) => `  ${line}`);
/** Returns the lines for an option, or none if it is undefined. */
const optionalLines = <T>(option: T | undefined, lines: (option: T) => readonly string[]): readonly string[] =>
  option === undefined ? [] : lines(option);

/** Quotes a string. The configuration language has few escapes, but `\x` with two hex digits can express any byte. */
const quote = (text: string): string =>
  `"${text.replace(/["\\]/g, '\\$&').replace(/\p{Cc}/gu, (char) => toHex(utf8(char)).replace(/../g, '\\x$&'))}"`;
/** Removes the brackets around an IPv6 address, which are used only in URLs. */
const withoutBrackets = (host: string): string => host.replace(/^\[|\]$/g, '');

const publicUserNkeyPattern = /^U[A-Z2-7]{55}$/;
const checkKey = (user: string, nkey: string): string => {
  if (!publicUserNkeyPattern.test(nkey)) throw new BusOptionError(`users.${user}.natsKey`, 'a public user nkey (U…)');
  return nkey;
};

const portMax = 65_535;
const checkPort = (field: string, port: number): number => {
  if (port !== -1 && !(Number.isInteger(port) && port > 0 && port <= portMax)) {
    throw new BusOptionError(field, `-1 or 1 … ${portMax}`);
  }
  return port;
};
