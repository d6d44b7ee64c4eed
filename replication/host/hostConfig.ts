/**
 * Builds the accounts and permissions of the folder server's nats-server.
 *
 * A `share` is a sync group, and a `region` is the name of one replica in it. Each share has two accounts: a JetStream
 * account for writers, and one for readers that reaches it only through the imports listed here. Permissions alone are
 * not enough, because nats-server sends stored data to any reply subject that a request names, even one that the
 * requester may not publish to.
 */
import { join } from 'node:path';
import type { AccountExport, ServerAccount, ServerConfig } from '../../bus/nats/serverConfig.ts';
import { nkeyOf } from '../../protocol/identity/identity.ts';
import { decodeNkeySeed } from '../../protocol/nkeys.ts';
import { type AccessLevel, caName, hostSubject, joinSubject, peerInbox } from '../messages/hosting.ts';
import { type HostedSyncGroup, type HostFile, hostTlsFiles } from './hostFile.ts';

/** The account of the process that runs the server. */
const hostAccount = 'host';
/** The account for clients that hold only an invitation. */
const inviteeAccount = 'door';
/**
 * Returns the subject on which the host receives member requests. Each NATS account is mapped to its own subject, so
 * the subject proves the caller's sync group and access level.
 */
export const hostRequestSubject = (share: string, accessLevel: AccessLevel): string => `asked.${share}.${accessLevel}`;

const serviceExport = (subject: string): AccountExport => ({ kind: 'service', subject });
const streamExport = (subject: string): AccountExport => ({ kind: 'stream', subject });

const shareAccountName = (share: string): string => `share-${share}`;

const shareStreamNames = (share: string): readonly string[] =>
  ['', 'KV_', 'OBJ_'].map((kind) => `${kind}replication-${share}`);

/** Returns the subjects on which the server process probes whether a sync group's streams still respond. */
export const streamProbeSubjects = (share: string): readonly string[] =>
  shareStreamNames(share).map((name) => `$JS.API.STREAM.INFO.${name}`);

/**
 * Returns the exports that a read-only replica needs to read the sync group's three streams and subscribe to its
 * changes and announcements.
 */
const readOnlyExports = (share: string): readonly AccountExport[] => [
  serviceExport('$JS.API.INFO'),
  ...shareStreamNames(share).flatMap((name) => {
    const apiCalls = [`STREAM.INFO.${name}`, `STREAM.MSG.GET.${name}`, `DIRECT.GET.${name}`, `DIRECT.GET.${name}.>`];
    return apiCalls.map((subject) => serviceExport(`$JS.API.${subject}`));
  }),
  ...['', '.announced', '.offered'].map((suffix) => streamExport(`replication.${share}.*${suffix}`)),
];

/**
 * Exports the subject on which a replica serves content. The reader and writer accounts import each replica's subject
 * separately, because nats-server rejects overlapping imports as a cycle.
 */
const peerServiceExport = (share: string, region: string): AccountExport =>
  serviceExport(`replication.${share}.${region}.asked`);
/** nats-server gives a request from another account a reply subject with this prefix. */
const importedReplySubject = '_R_.>';

/** The subjects on which a replica publishes its own state, in plain and encrypted sync groups. */
const stateServiceExports = (share: string, region: string): readonly AccountExport[] =>
  ['', 'encrypted.'].flatMap((prefix) =>
    ['state', 'clock'].map((entryKind) => serviceExport(`$KV.replication-${share}.${prefix}${entryKind}.${region}`)),
  );

const buildShareAccounts = ([share, { people: members }]: readonly [
  string,
  HostedSyncGroup,
]): readonly ServerAccount[] => {
  const usersWithAccess = (accessLevel: AccessLevel) =>
    Object.entries(members).flatMap(([name, { isRemoved, key, may: memberAccess }]) =>
      memberAccess === accessLevel && !isRemoved ? [{ name, natsKey: key }] : [],
    );
  const readers = usersWithAccess('read');
  const readerExports = readOnlyExports(share);
  const services = [...readerExports.filter(({ kind }) => kind === 'service'), peerServiceExport(share, '*')];
  const readersAccount = `${shareAccountName(share)}-readers`;
  const hostServiceImport = (accessLevel: AccessLevel) => ({
    ...serviceExport(hostRequestSubject(share, accessLevel)),
    account: hostAccount,
    as: hostSubject,
  });
  return [
    {
      name: shareAccountName(share),
      hasJetStream: true,
      users: usersWithAccess('write'),
      exports: [...readerExports, ...stateServiceExports(share, '*'), peerServiceExport(share, '*')],
      imports: [
        hostServiceImport('write'),
        ...readers.map(({ name }) => ({ ...peerServiceExport(share, name), account: readersAccount })),
      ],
    },
    {
      name: readersAccount,
      users: readers.map((user) => ({
        ...user,
        publish: [
          hostSubject,
          importedReplySubject,
          `${peerInbox}.>`,
          ...[...services, ...stateServiceExports(share, user.name)].map(({ subject }) => subject),
        ],
      })),
      exports: [peerServiceExport(share, '*')],
      imports: [
        hostServiceImport('read'),
        ...[
          ...readerExports,
          ...usersWithAccess('write').map(({ name }) => peerServiceExport(share, name)),
          ...readers.flatMap((user) => stateServiceExports(share, user.name)),
        ].map((readerExport) => ({
          ...readerExport,
          account: shareAccountName(share),
        })),
      ],
    },
  ];
};

/** Settings that cannot change while the server is running. */
export interface StaticSettings extends Pick<ServerConfig, 'storeFileMb'> {
  /** The listen address. */
  readonly host: string;
}

export const hostConfig = (dir: string, host: HostFile, staticSettings: StaticSettings): ServerConfig => {
  const shares = Object.entries(host.shares);
  const allInvitations = shares.flatMap(([, { invitations }]) => invitations);
  const joinService = serviceExport(`${joinSubject}*`);
  return {
    cluster: caName,
    users: [],
    ...staticSettings,
    port: host.port,
    tls: hostTlsFiles(dir),
    storeDirectory: join(dir, 'jetstream'),
    accounts: [
      {
        name: hostAccount,
        users: [{ name: 'host', natsKey: nkeyOf(decodeNkeySeed(host.login)).publicKey }],
        exports: [joinService, serviceExport('asked.>')],
        imports: shares.flatMap(([share]) =>
          streamProbeSubjects(share).map((subject) => ({
            ...serviceExport(subject),
            account: shareAccountName(share),
          })),
        ),
      },
      {
        name: inviteeAccount,
        users: allInvitations.map(({ key }) => ({ name: 'invited', natsKey: key, publish: [`${joinSubject}${key}`] })),
        imports: [{ ...joinService, account: hostAccount }],
      },
      ...shares.flatMap(buildShareAccounts),
    ],
  };
};
