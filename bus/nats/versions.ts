/**
 * The table of nats-server versions. The manual, `doctor`, `init`, the runtime's warnings and the suggested download
 * command all derive from it.
 */

/** The oldest supported nats-server. Older servers lack nkeys over WebSockets or reply permissions. */
export const serverVersionMin = '2.9.0';
/** The release that the suggested download command fetches. NATS maintains only its two latest minor versions. */
export const suggestedServerVersion = '2.15.1';

/** A setup in which a problem matters, and its description for the manual. */
export const serverSetups = {
  pair: 'Two servers',
  replicated: 'Several servers',
  sizeLimit: 'An account storage limit or `max_bytes`',
  systemAccountOnly: 'Your own configuration, if `$SYS` is its only account',
  permissions: 'Users with publish permissions',
  fsync: '`sync_interval: always`',
  publicWebsocket: 'A WebSocket port that other machines can reach',
} as const;
export type ServerSetup = keyof typeof serverSetups;

export interface ServerProblem {
  /** The first version from which all later ones have the fix. */
  readonly fixedIn: string;
  /** The version of an older minor series that also received the fix. */
  readonly backportedTo?: string;
  readonly setup: ServerSetup;
  readonly risk: string;
  /** Further Markdown for the manual. */
  readonly note?: string;
}

export const serverProblems = {
  droppedSubscription: {
    fixedIn: '2.9.17',
    setup: 'pair',
    risk: 'a membership change can drop a subscription',
    note: 'If your own NATS client then reports "no responders", restart the servers.',
  },
  // See storage/replicatedTables/changeLog.ts.
  lossyFailover: {
    fixedIn: '2.9.21',
    setup: 'replicated',
    risk: 'a failover between servers can lose acknowledged writes',
    note: "A replica can also stay behind permanently, and removing a validator can leave a stream without a leader. Debian 12's package is affected.",
  },
  noCommitLog: {
    fixedIn: '2.10.0',
    setup: 'replicated',
    risk: 'keyed actors and durable jobs refuse to start',
  },
  anonymousUser: {
    fixedIn: '2.10.2',
    backportedTo: '2.9.23',
    setup: 'systemAccountOnly',
    risk: 'the server admits clients without credentials (CVE-2023-47090)',
    note: 'The generated configurations declare a second account, which prevents that.',
  },
  // These servers check an account's limit only after a message has replaced its predecessor, and then remove the new
  // message. They also underestimate a message's size when they check `max_bytes`, and then evict the oldest message.
  lossyStorageLimit: {
    fixedIn: '2.10.14',
    setup: 'sizeLimit',
    risk: 'a write that reaches the storage limit can erase stored state',
  },
  unsyncedRaftLog: {
    fixedIn: '2.10.23',
    setup: 'fsync',
    risk: 'the latest acknowledged writes are not synced to disk',
    note: 'A single server syncs them from 2.10.0.',
  },
  // These servers cannot read several subjects from one replica as a snapshot that is isolated from writes.
  staleRead: {
    fixedIn: '2.12.0',
    setup: 'replicated',
    risk: 'an outdated read just after a network partition can lose acknowledged events',
    note: "See [partitions between NATS servers](failures.md#partitions-between-nats-servers). Debian 13's package is affected.",
  },
  // The server's commit fcde14f15 fixed this.
  websocketFrameCrash: {
    fixedIn: '2.12.5',
    backportedTo: '2.11.14',
    setup: 'publicWebsocket',
    risk: 'a client without credentials can crash the server through its WebSocket port (CVE-2026-27889)',
    note: 'You can [do without that port](deploy.md#do-without-the-websocket-port).',
  },
  traceToAnySubject: {
    fixedIn: '2.12.6',
    setup: 'permissions',
    risk: 'a client can make the server send trace messages to any subject (CVE-2026-33249)',
    note: 'Versions before 2.11.0 are not affected.',
  },
  // The server's commit 837536b98 fixed this.
  websocketMqttCrash: {
    fixedIn: '2.14.3',
    backportedTo: '2.12.12',
    setup: 'publicWebsocket',
    risk: 'a WebSocket request for the path /mqtt can crash the server',
  },
  // These servers rewrite a half-superseded message file and rename it without a sync. Commit 1f459ae1d fixed this.
  unsyncedCompaction: {
    fixedIn: '2.15.0',
    setup: 'fsync',
    risk: 'a power failure can erase acknowledged state',
    note: 'The server does not sync a message file that it has compacted. XFS is affected, while ext4 with its default options is not.',
  },
} as const satisfies Readonly<Record<string, ServerProblem>>;

const partsOf = (version: string): readonly number[] => version.split('.').map((part) => Number.parseInt(part, 10));

export const isAtLeast = (version: string, minimum: string): boolean => {
  const parts = partsOf(version);
  const minimumParts = partsOf(minimum);
  const firstDifference = minimumParts.findIndex((part, i) => part !== parts[i]);
  return firstDifference === -1 || (parts[firstDifference] ?? 0) > (minimumParts[firstDifference] ?? 0);
};

const minorSeriesOf = (version: string): string => partsOf(version).slice(0, 2).join('.');

export const hasFix = (version: string, { fixedIn, backportedTo }: ServerProblem): boolean =>
  isAtLeast(version, fixedIn) ||
  (backportedTo !== undefined &&
    minorSeriesOf(version) === minorSeriesOf(backportedTo) &&
    isAtLeast(version, backportedTo));

/** Lists the problems that a version has in a setup. */
export const listServerProblems = (version: string, setup: ServerSetup): readonly ServerProblem[] =>
  Object.values<ServerProblem>(serverProblems).filter(
    (problem) => problem.setup === setup && !hasFix(version, problem),
  );

/** Returns the first version that has none of these problems. */
export const versionWithout = (problems: readonly ServerProblem[]): string =>
  problems.reduce((version, { fixedIn }) => (isAtLeast(version, fixedIn) ? version : fixedIn), serverVersionMin);

export const recommendedServerVersion = versionWithout(Object.values(serverProblems));

/** The oldest nats-server without a known loss of acknowledged writes. */
export const losslessVersionMin = serverProblems.unsyncedCompaction.fixedIn;

/** Returns the warning for a cluster on several machines, or undefined if the version is fit for production. */
export const productionWarning = (version: string): string | undefined =>
  isAtLeast(version, losslessVersionMin)
    ? undefined
    : `nats-server ${version} is too old for production: ${serverProblems.unsyncedCompaction.risk}; install ${losslessVersionMin} or later (docs/install.md#nats-server-versions)`;

/**
 * The oldest nats-server whose deletions survive a crash. Older versions may serve a deleted message again, unless it
 * was also erased.
 */
export const durableDeletionVersionMin = '2.10.0';

/** Checks whether a server honours `sync_interval: always`. A server without a cluster has no Raft log. */
export const supportsFsync = (version: string, isClustered: boolean): boolean =>
  isClustered ? hasFix(version, serverProblems.unsyncedRaftLog) : isAtLeast(version, '2.10.0');

/** The oldest nats-server that can evacuate a peer, lower a lost quorum, and run a cluster with a single peer. */
export const evacuationVersionMin = '2.15.0';

/** The oldest nats-server whose routes have their own limit on unanswered pings. */
export const routePingLimitVersionMin = '2.10.10';
