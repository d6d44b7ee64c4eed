/** Commands for synced folders. In option names, a region is a replica and a share is a sync group. */

import { maxBytesOption } from './shared.ts';
import {
  type ArgumentSpec,
  actionArgument,
  type CommandSpec,
  type OptionSpec,
  type SubcommandSpec,
  subcommandNames,
} from './spec.ts';
import { integerInRange, retentionPeriod, text } from './values.ts';

const portMax = 65_535;

const syncedFolderArgument = {
  name: 'folder',
  summary: 'the synced folder (default: the current directory)',
} as const satisfies ArgumentSpec;
const pathsArgument = {
  name: 'paths',
  summary: 'files or folders',
  required: true,
  variadic: true,
} as const satisfies ArgumentSpec;

const replicaNameOption = (summary: string) =>
  ({
    name: 'region',
    summary,
    value: text('name'),
  }) as const satisfies OptionSpec;
const syncGroupOption = {
  name: 'share',
  summary: 'name of the sync group, if the server hosts several (default: files)',
  value: text('name'),
} as const satisfies OptionSpec;
const hostedGroupOption = {
  ...syncGroupOption,
  summary: "name of the sync group (default: the server's only group, or else files)",
} as const satisfies OptionSpec;
const encryptOption = {
  name: 'encrypt',
  summary: 'create an end-to-end encrypted sync group, which can be joined only by invitation',
} as const satisfies OptionSpec;
const systemdOption = {
  name: 'systemd',
  summary: 'install or update a systemd user service with the other options, start it, and exit',
} as const satisfies OptionSpec;
const folderOption = {
  name: 'folder',
  summary: 'the synced folder; paths are then relative to its root',
  value: text('folder', 'directory'),
} as const satisfies OptionSpec;

const syncOptions = [
  replicaNameOption('name of this replica; required the first time, unless an invitation or the host name provides it'),
  {
    name: 'strategy',
    summary:
      'conflict resolution: last writer wins (lww), keep each version under its own name (fork), or your own module',
    value: text('lww|fork|file', 'file'),
    default: 'lww',
  },
  {
    name: 'keep',
    summary:
      'how long to retain old versions, such as 90d; the setting is saved (default: 30d, using at most 10% of the disk)',
    value: retentionPeriod,
  },
  {
    name: 'only',
    summary: 'sync only this subfolder; may be repeated; the selection is saved (pass . to sync everything again)',
    value: text('folder', 'directory'),
    repeatable: true,
  },
  systemdOption,
  { name: 'once', summary: 'sync all changes, then exit; exits 1 if a change could not be sent or written' },
  { name: 'dry-run', summary: 'show what would be sent and written, without changing anything' },
  { name: 'allow-deletions', summary: 'propagate deletions even if most of the files were deleted' },
  maxBytesOption('space to reserve on the NATS server for file contents'),
  {
    name: 'health-port',
    summary: 'serve /livez, /readyz and /metrics on this port of 127.0.0.1; 0 picks a free port',
    value: integerInRange(0, portMax),
  },
] as const satisfies readonly OptionSpec[];

const syncJsonHelp =
  '{region, files, queued, due, unstored, conflicts, refused, lagSeconds} whenever these numbers change; with --dry-run, {would, type, path, region} for each change; with --systemd, {unit, folder, only}';

const replicateSubcommands = [
  {
    name: 'serve',
    summary: 'run a sync server',
    description:
      'Runs a server for synced folders, and prints the command that others use to join. The server listens on all network interfaces.',
    json: '{share, line, command, untilMs, addresses}',
    args: [{ name: 'directory', summary: "the server's data directory (default: ~/isochron-server)" }],
    options: [
      hostedGroupOption,
      encryptOption,
      {
        name: 'address',
        summary: 'address that other machines use to reach this one, such as studio.example.com; may be repeated',
        value: text('host'),
        repeatable: true,
      },
      { name: 'room', summary: 'server storage limit in GB', value: integerInRange(1, 1_000_000) },
      systemdOption,
    ],
    examples: { 'isochron replicate serve': 'start a server and print an invitation' },
  },
  {
    name: 'status',
    summary: 'show sync progress and problems',
    description:
      'Shows every replica, the paths selected with --only, the changes in transit, and anything that needs your attention.',
    args: [syncedFolderArgument],
    examples: { 'isochron replicate status ~/work': 'check whether all replicas are up to date' },
  },
  {
    name: 'invite',
    summary: 'create an invitation to a sync group',
    description: 'Prints a one-line invitation for joining the sync group from another folder.',
    json: '{line, share, nats, region, untilMs}',
    args: [{ name: 'folder', summary: "a synced folder or the server's directory (default: the current directory)" }],
    options: [
      replicaNameOption('name for the new replica'),
      { name: 'read-only', summary: 'make the new replica read-only: it receives changes but cannot upload' },
      hostedGroupOption,
    ],
    examples: { 'isochron replicate invite ~/work': 'invite another computer' },
  },
  {
    name: 'join',
    summary: 'join a sync group with an invitation',
    description:
      'Joins a sync group and starts syncing. If the invitation is omitted, the command prompts for it or reads it from stdin. That is safer, because other users of a machine can read command lines.',
    json: syncJsonHelp,
    args: [
      { name: 'folder', summary: 'the folder to sync', required: true },
      { name: 'line', summary: 'the invitation', variadic: true },
    ],
    options: [
      ...syncOptions,
      { ...syncGroupOption, summary: 'refuse the invitation unless it is for this sync group' },
      { ...encryptOption, summary: 'refuse the invitation if the sync group is not encrypted' },
    ],
    examples: { 'isochron replicate join ~/work --region us': 'prompt for the invitation and sync ~/work' },
  },
  {
    name: 'people',
    summary: 'list the replicas of a sync group',
    description: 'Lists each replica with its access rights and whether it is running.',
    json: '{share, isOwnServer, mayInvite, people}',
    args: [syncedFolderArgument],
    examples: { 'isochron replicate people ~/work': 'see who has access' },
  },
  {
    name: 'remove',
    summary: 'remove a replica from a sync group',
    description:
      'Revokes the credentials of a replica and, if the sync group is encrypted, rotates its key. On a terminal it asks for confirmation.',
    json: '{region, ended, notes}',
    args: [syncedFolderArgument],
    options: [replicaNameOption('the replica to remove')],
    examples: { 'isochron replicate remove ~/work --region us': 'lock out a lost laptop' },
  },
  {
    name: 'rotate-key',
    summary: 'replace the key of an encrypted sync group',
    description:
      'Generates a new key, gives it to the members, and revokes open invitations. Data that is already on the server keeps its old key.',
    json: '{recipients, notes}',
    args: [syncedFolderArgument],
    examples: { 'isochron replicate rotate-key ~/work': 'replace a key that the server may know' },
  },
  {
    name: 'versions',
    summary: 'list old versions of files',
    description: 'Lists the earlier versions of files or folders, and where their content was found.',
    json: '{path, untilMs, region, type, size, modifiedMs, isHere, content} for each version; content is here, server, notFound or unchecked',
    args: [pathsArgument],
    examples: { 'isochron replicate versions ~/work/plan.txt': 'show the history of a file' },
  },
  {
    name: 'restore',
    summary: 'restore files to an earlier time',
    description:
      'Restores files or folders to their state at a given time. The current content is kept as an old version. If the history is incomplete, the command first says so, and asks for confirmation on a terminal. It exits 1 if a version is missing or a file could not be restored.',
    json: '{gap, text, paths} for each gap in the history, then {restored} or {removed}',
    args: [pathsArgument],
    options: [
      {
        name: 'at',
        summary: `the point in time to restore to: '2h ago', 'yesterday 10:30', 'tuesday 18:00', 07:30 or '2026-03-01 07:30'`,
        value: text('time'),
      },
      {
        name: 'to',
        summary: 'restore to this path instead; a path outside the synced folder does not affect other replicas',
        value: text('path', 'file'),
      },
      {
        name: 'deletion',
        summary: 'instead of --at, undo the mass deletion that replicate status names; this overwrites no file',
        value: text('id'),
      },
      { name: 'deleted', summary: 'restore only the files that have been deleted since, and revert no edit' },
      { name: 'remove-later', summary: 'remove files that were added after that time, keeping them as old versions' },
      {
        name: 'dry-run',
        summary: 'show what would be restored, without changing anything; exits 1 if content is not found',
      },
    ],
    examples: { "isochron replicate restore ~/work/photos --at 'yesterday 18:00'": 'roll back a whole folder' },
  },
  {
    name: 'allow-deletions',
    summary: 'confirm a mass deletion',
    description:
      'When many files disappear at once, a replica holds back the deletions. This command sends them to the other replicas.',
    args: [syncedFolderArgument],
    options: [
      {
        name: 'deletion',
        summary: 'confirm only the mass deletion that replicate status names, and fail if it has changed since',
        value: text('id'),
      },
    ],
    examples: { 'isochron replicate allow-deletions ~/work': 'confirm that the files were deleted on purpose' },
  },
] as const satisfies readonly SubcommandSpec[];

const conflictingFileArgument = {
  name: 'path',
  summary: 'the conflicting file',
  required: true,
} as const satisfies ArgumentSpec;

const conflictsSubcommands = [
  {
    name: 'list',
    summary: 'list conflicting files',
    description: 'Lists each conflicting file, and which version is currently in use.',
    json: '{path, versions} for each conflict',
    args: [syncedFolderArgument],
    options: [folderOption],
    examples: { 'isochron conflicts list ~/work': 'find files that were changed concurrently' },
  },
  {
    name: 'show',
    summary: 'compare the versions of a file',
    description: 'Shows text versions side by side on a terminal, and as a unified diff otherwise.',
    json: '{path, versions}',
    args: [conflictingFileArgument],
    options: [folderOption],
    examples: { 'isochron conflicts show ~/work/report.txt': 'see how the versions differ' },
  },
  {
    name: 'resolve',
    summary: 'choose a version for all replicas',
    description:
      'Resolves the conflict on every replica. The other versions remain as copies next to the file until you delete them.',
    json: '{path, region}',
    args: [conflictingFileArgument],
    options: [
      folderOption,
      { name: 'take', summary: 'use the version from this replica (default: the current one)', value: text('region') },
    ],
    examples: { 'isochron conflicts resolve ~/work/report.txt --take eu': 'use the version from eu everywhere' },
  },
] as const satisfies readonly SubcommandSpec[];

export const folderCommands = [
  {
    name: 'replicate',
    summary: 'keep a folder in sync across computers',
    description:
      'Syncs a folder until it is interrupted. Each copy of the folder is a replica (named with --region), and the replicas that sync with each other form a sync group. They connect through a NATS server with JetStream (--nats; default nats://127.0.0.1:4222) and keep working while it is unreachable. Concurrent changes to a file cause a conflict, and all replicas must use the same --strategy to resolve it. Files listed in .isochronignore are not synced.',
    json: syncJsonHelp,
    subcommands: replicateSubcommands,
    args: [
      {
        name: 'folder',
        summary: 'the folder to sync, or a subcommand (write ./status for a folder named status)',
        required: true,
        value: { ...text('folder', 'directory'), words: subcommandNames(replicateSubcommands) },
      },
      { name: 'paths', summary: 'the arguments of the subcommand', value: text('path', 'file'), variadic: true },
    ],
    options: [...syncOptions, syncGroupOption, encryptOption],
    examples: {
      'isochron replicate serve': 'start a server and print an invitation',
      'isochron replicate ~/work --region eu --nats tls://nats.example.com': 'sync ~/work through your own NATS server',
      'isochron replicate ~/work --once': 'sync once and exit',
    },
    runsUntilSignal: true,
  },
  {
    name: 'conflicts',
    summary: 'list and resolve conflicts in a synced folder',
    description:
      "A conflict occurs when two replicas change the same file before either has received the other's change.",
    subcommands: conflictsSubcommands,
    args: [actionArgument(conflictsSubcommands), { name: 'path', summary: 'a file or synced folder' }],
    examples: { 'isochron conflicts list ~/work': 'find files that were changed concurrently' },
  },
] as const satisfies readonly CommandSpec[];
