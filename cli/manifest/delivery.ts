/** The `delivery` command, which splits secrets into shares and tracks their delivery. */

import { sharesMax, sharesMin } from '../../protocol/delivery/limits.ts';
import { adminKeyOption } from './shared.ts';
import { type ArgumentSpec, actionArgument, type CommandSpec, type OptionSpec, type SubcommandSpec } from './spec.ts';
import { choice, commaList, integerInRange, text } from './values.ts';

const backupArgument = {
  name: 'backup',
  summary: "the backup id that 'delivery create' printed",
  required: true,
} as const satisfies ArgumentSpec;
const optionalBackupArgument = {
  name: 'backup',
  summary: 'a backup id (default: all backups)',
} as const satisfies ArgumentSpec;
const clientArgument = { name: 'client', summary: 'the holder name', required: true } as const satisfies ArgumentSpec;
const shareArgument = { name: 'share', summary: 'a share file', required: true } as const satisfies ArgumentSpec;
const sharesArgument = {
  name: 'shares',
  summary: 'files with one or more shares, as share lines, word lists or QR code text',
  required: true,
  variadic: true,
} as const satisfies ArgumentSpec;

const outputOption = (summary: string) =>
  ({
    name: 'output',
    short: 'o',
    summary,
    value: text('file', 'file'),
  }) as const satisfies OptionSpec;
const clientFilterOption = {
  name: 'client',
  summary: 'show only this holder',
  value: text('client'),
} as const satisfies OptionSpec;

const splitOptions = [
  {
    name: 'threshold',
    summary: 'number of shares required to recover the secret',
    value: integerInRange(sharesMin, sharesMax),
  },
  {
    name: 'to',
    summary: 'the holders, separated by commas or with one name per line; may be repeated',
    value: commaList('clients'),
  },
] as const satisfies readonly OptionSpec[];

const holderOptions = [
  { name: 'as', summary: "the holder's key file", value: text('key', 'file') },
  {
    name: 'server',
    summary:
      'delivery endpoint, such as https://host:7410 or grpcs://host:7411; repeat it to try several; not needed in the cluster directory',
    value: text('url'),
    repeatable: true,
  },
  {
    name: 'ca',
    summary: 'CA certificate for verifying the servers, if this machine does not already trust it; also --tlsca',
    value: text('file', 'file'),
  },
] as const satisfies readonly OptionSpec[];

const shareJsonHelp = '{delivery_id, backup_id, share, threshold, total, file}';
const needsYesNote = 'Non-interactive use requires --yes.';

const subcommands = [
  {
    name: 'key',
    summary: "generate a holder's key, or print its public key",
    description: "Run this on the holder's own machine. It prints the public key as one line, for delivery register.",
    json: '{key, file}',
    args: [{ name: 'file', summary: 'an existing key file to print the public key from' }],
    options: [outputOption('write a new key to this file')],
    examples: { 'isochron delivery key -o alice.key': 'generate a key' },
  },
  {
    name: 'register',
    summary: 'register a holder',
    description:
      "Registers the holder's public key (--key), or generates a key for the holder (-o). With neither option, an administrator signs the key that is already registered.",
    json: '{client_id, public_key, file, held, undeliverable}',
    args: [clientArgument],
    options: [
      { name: 'key', summary: "the public key line that 'delivery key' printed", value: text('line') },
      outputOption('generate a key and write it to this file'),
      { name: 'replace', summary: "replace the holder's current key; requires an administrator key" },
      adminKeyOption,
    ],
    examples: { 'isochron delivery register alice --key "$line"': 'allow alice to hold shares' },
  },
  {
    name: 'create',
    summary: 'split a secret into shares',
    description:
      'Splits a secret into one share per holder and prints the backup id. Recovering the secret takes --threshold shares. Fewer shares reveal nothing about it.',
    json: '{backup_id, deliveries}',
    args: [{ name: 'file', summary: 'the file that contains the secret', required: true }],
    options: [
      ...splitOptions,
      { name: 'name', summary: 'a label for the backup', value: text('name') },
      adminKeyOption,
    ],
    examples: {
      'isochron delivery create secret.bin --threshold 3 --to alice,bob,carol,dave,erin':
        'create five shares, any three of which can recover the secret',
    },
  },
  {
    name: 'request',
    summary: 'download your share',
    description: "Downloads, verifies and saves a holder's share, then proves to the server that it is readable.",
    json: shareJsonHelp,
    args: [backupArgument],
    options: [...holderOptions, outputOption('write the share to this file')],
    examples: {
      'isochron delivery request "$backup" --as alice.key --server https://v1.example.com:7410 -o alice.share':
        "download alice's share",
    },
  },
  {
    name: 'confirm',
    summary: 'prove that you still have your share',
    description: 'Proves to the server that a share is still readable.',
    json: shareJsonHelp,
    args: [shareArgument],
    options: holderOptions,
    examples: {
      'isochron delivery confirm alice.share --as alice.key': "respond to a proof request from 'delivery verify'",
    },
  },
  {
    name: 'check',
    summary: 'check share files offline',
    description: 'Shows which backup each share belongs to, and fails if a share was modified. It needs no server.',
    json: '{file, backup_id, share, threshold, total} for each share',
    args: [sharesArgument],
    examples: { 'isochron delivery check alice.share': 'check that a share is intact' },
  },
  {
    name: 'print',
    summary: 'create a printable page for a share',
    description: 'Writes an HTML page that shows the share as a QR code and as words. It needs no server.',
    json: '{backup_id, share, threshold, total, file}',
    args: [shareArgument],
    options: [outputOption('write the page to this file')],
    examples: { 'isochron delivery print alice.share -o alice.html': 'prepare a paper copy' },
  },
  {
    name: 'combine',
    summary: 'recover a secret from its shares',
    description: 'Recovers the secret without a server. It skips damaged shares if enough others remain.',
    json: '{file, bytes}',
    args: [sharesArgument],
    options: [outputOption('write the secret to this file')],
    examples: { 'isochron delivery combine alice.share bob.share carol.share -o secret.out': 'recover the secret' },
  },
  {
    name: 'reshare',
    summary: 'move a secret to a new set of holders',
    description:
      'Creates new shares without reconstructing the secret anywhere. Enough current holders to meet the threshold must run delivery contribute. Without options, it shows progress.',
    json: '{backup_id, state, next_backup_id, threshold, to, needed, from, taken, refused, unproven}',
    args: [backupArgument],
    options: [...splitOptions, { name: 'cancel', summary: 'cancel the resharing in progress' }, adminKeyOption],
    examples: {
      'isochron delivery reshare "$backup" --threshold 2 --to alice,frank,grace': 'transfer the secret to new holders',
    },
  },
  {
    name: 'contribute',
    summary: 'take part in a resharing',
    description: `Shows the new holders, asks for confirmation, and sends your contribution towards the new shares. ${needsYesNote}`,
    json: '{backup_id, file, taken, needed}',
    args: [shareArgument],
    options: [
      ...holderOptions,
      {
        name: 'system-key',
        summary: "the cluster's public system key, for an older key file that does not contain it",
        value: text('key'),
      },
    ],
    examples: { 'isochron delivery contribute alice.share --as alice.key': "contribute alice's share" },
  },
  {
    name: 'verify',
    summary: 'ask holders to confirm their shares again',
    description: "Requests a new proof from each holder. Holders respond by running 'isochron delivery confirm'.",
    json: '{asked, waiting}',
    args: [optionalBackupArgument],
    examples: { 'isochron delivery verify': 'request proofs for all backups' },
  },
  {
    name: 'remove',
    summary: 'stop delivering shares to a holder',
    description: `Revokes a holder. Shares that were already delivered stay valid, so reshare those backups. ${needsYesNote}`,
    json: '{client_id, held, waiting, names}',
    args: [clientArgument],
    examples: { 'isochron delivery remove bob': 'revoke a holder who has left' },
  },
  {
    name: 'status',
    summary: 'list deliveries',
    description:
      'Lists deliveries, newest first, counts the usable shares, and warns if a secret needs a reshare. Given a delivery id, it also shows the history of that delivery.',
    json: '{counts, overdue, usable, reshare_due, deliveries, names, history, next}',
    args: [{ name: 'id', summary: 'a delivery id or backup id' }],
    options: [
      {
        name: 'state',
        summary: 'show only deliveries in this state',
        value: choice('waiting', 'failed', 'confirmed', 'overdue'),
      },
      clientFilterOption,
      { name: 'all', summary: 'show all deliveries instead of the newest 100' },
    ],
    examples: { 'isochron delivery status --state failed --all': 'find shares that were not delivered' },
  },
  {
    name: 'holders',
    summary: 'list the registered holders',
    description: 'Lists each holder with their key status and share count.',
    json: '{holders}',
    examples: { 'isochron delivery holders': 'find keys that no administrator has signed' },
  },
  {
    name: 'log',
    summary: 'show the audit log',
    description: "Shows who did what with each secret, and when. It can also read a validator's delivery database.",
    json: '{events}',
    args: [{ name: 'source', summary: 'a backup id, a delivery database file, or a backup of that file' }],
    options: [
      clientFilterOption,
      { name: 'since', summary: 'show only events since this time, such as 30d', value: text('time') },
    ],
    examples: { 'isochron delivery log --since 365d --json': 'export events from the past year' },
  },
  {
    name: 'name',
    summary: 'label a backup',
    description: 'Sets the label that is shown next to a backup id.',
    json: '{backup_id, name}',
    args: [
      backupArgument,
      { name: 'text', summary: "the label, or '' to remove it", required: true, mayBeEmpty: true },
    ],
    examples: { 'isochron delivery name "$backup" "vault key"': 'label a backup' },
  },
  {
    name: 'retry',
    summary: 'retry a failed delivery',
    description: 'Resets a failed delivery, so that the holder can request the share again.',
    json: 'the delivery record',
    args: [{ name: 'id', summary: 'the delivery id', required: true }],
    examples: { 'isochron delivery retry "$delivery"': 'let the holder request the share again' },
  },
  {
    name: 'repair',
    summary: 'check and repair the delivery database',
    description: 'Looks for inconsistencies in the stored deliveries and repairs them. Exits 1 if any remain.',
    json: '{found}',
    options: [{ name: 'check', summary: 'report problems without repairing them' }],
    examples: { 'isochron delivery repair --check': 'check the database' },
  },
  {
    name: 'restore',
    summary: 'list or restore backups of the delivery database',
    description: `Without an argument, it lists the database backups. Given a backup, it saves the current database and then restores that backup. ${needsYesNote}`,
    json: '{backups, restored, saved, forgotten, names}',
    args: [{ name: 'name', summary: 'the database backup to restore' }],
    examples: { 'isochron delivery restore': 'list the database backups' },
  },
  {
    name: 'upgrade',
    summary: 'encrypt shares stored by earlier versions',
    description: `Encrypts any stored shares that validators can still read, so that only the holders can read them. It deletes the database backups that contain the readable shares. ${needsYesNote}`,
    json: '{sealed, away, seen}',
    examples: { 'isochron delivery upgrade': 'run this once if doctor recommends it' },
  },
  {
    name: 'profile',
    summary: 'show request latencies',
    description: 'Shows the size of the delivery database and the latency of each kind of request.',
    json: '{curve, counts, bytes, steps, seen, kept}',
    examples: { 'isochron delivery profile': 'find out why deliveries are slow' },
  },
] as const satisfies readonly SubcommandSpec[];

export const deliveryCommand = {
  name: 'delivery',
  summary: 'split a secret into shares and deliver them to holders',
  description:
    'Splits a secret into shares and tracks their delivery to holders (also called clients). Each shared secret is called a backup. Existing files are never overwritten.',
  subcommands,
  args: [actionArgument(subcommands), { name: 'operands', summary: 'a holder, id or files', variadic: true }],
  examples: {
    'isochron delivery create secret.bin --threshold 2 --to alice,bob,carol': 'split a secret among three holders',
    'isochron delivery status': 'see which shares have been delivered',
  },
} as const satisfies CommandSpec;
