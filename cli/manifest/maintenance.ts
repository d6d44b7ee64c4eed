/** Commands for upgrades, backups and disaster recovery. */

import { sharesMax, sharesMin } from '../../protocol/delivery/limits.ts';
import { caLinksMax } from '../../protocol/membership/limits.ts';
import { shardCounts } from '../../storage/shardCounts.ts';
import { deputyOption, maxBytesOption } from './shared.ts';
import type { CommandSpec } from './spec.ts';
import { choice, integerInRange, text } from './values.ts';

const serverOrDirectory = "the NATS server URL, or a cluster's or validator's directory";

export const maintenanceCommands = [
  {
    name: 'upgrade',
    summary: 'bring a cluster up to date with the installed version',
    description:
      'Run this after installing a new version. Without downtime, it updates the nats-server permissions, deletes the shares that earlier versions kept on this machine, and signs one set of parameters for all nodes. It also names former members whose keys are not revoked. If manual steps remain, such as restarting remote nodes, it prints them and exits 1.',
    json: '{cluster, forbidden, earlier, planned, notices, next}',
    options: [
      { name: 'check', summary: 'list what an upgrade would do; exit 1 if one is needed' },
      {
        name: 'own-servers',
        summary:
          'give each validator its own nats-server; for remote machines, list the URLs with --nats tls://…,tls://…',
      },
      {
        name: 'certificates',
        summary: 'renew the CA and server certificates of a running cluster, keeping their keys',
      },
      {
        name: 'keep-links',
        summary: 'with --certificates, support only copies of ca.pem that have missed at most this many CA changes',
        value: integerInRange(0, caLinksMax),
      },
    ],
    examples: {
      'isochron upgrade --dir site': 'upgrade the cluster in site/',
      'isochron upgrade --own-servers --dir site': 'stop relying on a single nats-server',
    },
  },
  {
    name: 'check',
    summary: 'check that stored actor state is compatible with new code',
    description:
      'Tests whether the given modules can load each stored actor, checking migrations, states, timers, invokes, child machines, context fields and schedules. It changes nothing, so the application can keep running. Exits 1 if an actor could not be resumed, or if actors are stored and none of them was checked.',
    json: '{ok, actors: [{actor, total, stuck: [{why, count, keys}], warnings}], notChecked}',
    args: [
      {
        name: 'files',
        summary: 'modules that export actors',
        required: true,
        variadic: true,
        value: text('file', 'file'),
      },
    ],
    options: [
      {
        name: 'against',
        summary: "a database file, NATS server URL or actor backup, or a cluster's or node's directory",
        value: text('place', 'file'),
      },
      { name: 'strict', summary: 'fail if any stored actor is not checked' },
      {
        name: 'ignore',
        summary: 'stored actors that need no definition, such as those of another service; may be repeated',
        value: text('name'),
        repeatable: true,
      },
    ],
    examples: {
      'isochron check order.mjs --against shop.db': 'check a new version before starting it',
      'isochron check actors.mjs --strict --against nats://127.0.0.1:4222 && deploy': 'gate a deployment in a script',
    },
  },
  {
    name: 'backup',
    summary: 'back up a cluster directory or keyed actors to a file',
    description:
      'A cluster backup contains the keys, configuration, certificates and latest membership. It omits logs and the data that nodes can recover from each other. On a terminal the command asks for an optional passphrase, and scripts can set ISOCHRON_PASSPHRASE. Afterwards, doctor and the membership commands warn when the backup is out of date.\n\nWith --from, it backs up keyed actors instead, even while their application is running. It overwrites an earlier backup, but never any other file.',
    json: '{file, cluster, madeAt, seq, files, leftOut, encrypted}; with --from, {file, actors}',
    args: [{ name: 'file', summary: 'file to write', required: true, value: text('file', 'file') }],
    options: [
      {
        name: 'for-deputies',
        summary: 'encrypt the keys so that only a quorum of deputies can decrypt them',
      },
      {
        name: 'from',
        summary: 'back up the keyed actors in this database file, NATS server URL, cluster directory or node directory',
        value: text('place', 'file'),
      },
    ],
    examples: {
      'isochron backup /media/stick/site.backup --dir site': 'back up a cluster after a membership change',
      'isochron backup orders.backup --from shop.db': 'back up the state and history of all keyed actors',
      'isochron backup meters.backup --from validator-1': "back up a cluster's keyed actors, on a validator's machine",
    },
  },
  {
    name: 'restore',
    summary: 'restore a cluster directory or keyed actors from a backup',
    description:
      'The command verifies the whole file before it changes anything.\n\nA cluster is restored atomically into a new or empty directory. The command then fetches the latest membership from the running nodes, so that revoked members stay revoked. It warns if no node responds.\n\nKeyed actors are restored to a database or NATS server. Stop any application that runs them first. If the command is interrupted, the application refuses to start until you run the command again.',
    json: '{cluster, dir, madeAt, seq, reached} for a cluster; {place, actors, needNamespace?, needSingleton?} for keyed actors',
    args: [
      { name: 'file', summary: 'a file written by isochron backup', required: true, value: text('file', 'file') },
      {
        name: 'to',
        summary:
          'target directory (default: the original name, in the current directory); for keyed actors, a database file, NATS URL, cluster directory or node directory',
        value: text('place', 'file'),
      },
    ],
    options: [
      { name: 'replace', summary: 'return existing actors, their dead letters and their history to the backup' },
      { name: 'delete-extra', summary: 'with --replace, delete the actors that the backup lacks' },
      { name: 'accept-loss', summary: 'restore a damaged backup of actors, including its damaged parts' },
      {
        name: 'namespace',
        summary: "the application's namespace on NATS, for actors that have none in the backup",
        value: text('name'),
      },
      {
        name: 'shards',
        summary: 'the number of shards on NATS for each keyed definition and job pool in the backup',
        value: choice(...shardCounts.map(String)),
      },
      maxBytesOption('size limit of each new NATS stream'),
    ],
    examples: {
      'isochron restore /media/stick/site.backup': 'restore the directory site/',
      'isochron restore orders.backup shop.db': 'restore keyed actors into a database',
    },
  },
  {
    name: 'migrate',
    summary: 'move keyed actors on a NATS server to the current storage layout or another shard count',
    description:
      'Keyed actors and durable jobs that still have one stream per shard do not start until they are migrated. This command copies their data to the commit log of their namespace, verifies it, and deletes the old streams. They keep 32 shards. With --shards, it also changes the shard count of any definition. Stop the applications first. Several servers must run nats-server 2.10 or later. If the command is interrupted, run it again.',
    json: '{migrated: [{actor, records, historySegments, deadLetters}], resharded: [{actor, shards}]}',
    args: [{ name: 'server', summary: serverOrDirectory, required: true, value: text('url', 'file') }],
    options: [
      { name: 'namespace', summary: 'migrate only this namespace', value: text('name') },
      { name: 'actor', summary: 'migrate only the definition or job pool with this name', value: text('name') },
      {
        name: 'shards',
        summary: 'the new number of shards for each definition',
        value: choice(...shardCounts.map(String)),
      },
      maxBytesOption('size limit of each new NATS stream'),
    ],
    examples: {
      'isochron migrate nats://127.0.0.1:4222': 'migrate all namespaces',
      'isochron migrate nats://127.0.0.1:4222 --namespace shop': 'migrate one service',
      'isochron migrate nats://127.0.0.1:4222 --shards 16 --actor order': 'let up to 16 processes run the orders',
    },
  },
  {
    name: 'accept-loss',
    summary: 'let durable actors continue after a NATS stream has lost data',
    description:
      'Keyed actors, singletons and durable jobs refuse events after their stream was deleted or rolled back. This command lists the affected streams and, after confirmation, lets the actors continue from the data that remains. Applications can keep running. The command exits 1 if a loss remains after the acceptance. An application that is stalled or disconnected can also report a loss afterwards. In both cases, run the command again. To recover the data instead, use restore.',
    json: '{accepted: [{actor, stream, expected, found}]}',
    args: [
      { name: 'server', summary: `${serverOrDirectory} (default: the current target)`, value: text('url', 'file') },
      {
        name: 'actor',
        summary: 'only this definition, as NAME, or as NAMESPACE=NAME if it has a namespace',
        value: text('name'),
      },
    ],
    examples: {
      'isochron accept-loss nats://127.0.0.1:4222': 'list the lost streams and ask for confirmation',
      'isochron accept-loss nats://127.0.0.1:4222 shop=order --yes':
        'continue without the lost orders of the namespace shop',
      'isochron accept-loss site': "list the lost streams of a cluster's application",
    },
  },
  {
    name: 'deputies',
    summary: 'split the system key among several custodians',
    description:
      'Writes a file <name>.deputy for each custodian (deputy). A quorum of these files can replace keys/system.nk: pass each one with --deputy to membership or mat redeal. Fewer files reveal nothing about the key. On a terminal the command asks for an optional passphrase for each file, and scripts can set ISOCHRON_PASSPHRASE.',
    json: '{cluster, needed, files}',
    args: [
      { name: 'names', summary: 'the names of the deputies', required: true, variadic: true, value: text('name') },
    ],
    options: [
      {
        name: 'needed',
        summary: 'number of deputies required to use the key',
        value: integerInRange(sharesMin, sharesMax),
        default: '2',
      },
      deputyOption,
    ],
    examples: {
      'isochron deputies anna ben carol': 'let any two of three people use the system key',
      'isochron membership hand-over --deputy anna.deputy --deputy ben.deputy': 'rotate all keys with two deputy files',
    },
  },
] as const satisfies readonly CommandSpec[];
