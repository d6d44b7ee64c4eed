/** Commands that change which nodes and devices belong to a cluster, and that manage admission tokens. */

import { adminKeyOption, deputyOption } from './shared.ts';
import { type ArgumentSpec, actionArgument, type CommandSpec, type SubcommandSpec } from './spec.ts';
import { choice, integerInRange, text } from './values.ts';

const validatorsMax = 255;
const epochMax = 999_999_999;

const changeJsonHelp = '{cluster, seq, running, added, removed, nodes}';
const confirmationNote = 'It shows the changes and, on a terminal, asks for confirmation.';
const memberArgument = { name: 'name', summary: 'the member name', required: true } as const satisfies ArgumentSpec;
const acceptLossOption = {
  name: 'accept-loss',
  summary: 'continue even if the validator has the only copy of some data',
} as const;
const signingOptions = [adminKeyOption, deputyOption];

const membershipSubcommands = [
  {
    name: 'show',
    summary: 'list the members',
    description: 'Lists the members with their roles and keys, and shows when the administrator authorisation expires.',
    json: '{cluster, seq, members, …}',
    options: [deputyOption],
    examples: { 'isochron membership show': 'list the members of the running cluster' },
  },
  {
    name: 'status',
    summary: 'check that the members can reach each other',
    description:
      'Asks every node whether it can reach a majority of the members. Exits 1 unless all nodes are healthy and have the same membership version.',
    json: '{cluster, nodes}',
    examples: { 'isochron membership status': 'show how each node sees the others' },
  },
  {
    name: 'add',
    summary: 'add a validator, or one or more devices',
    description: `Given a name, it generates the keys and directory of a new node. The keys are new even if the name was used before. Given the join request printed by isochron join, it adds a device that generated its own keys. Several devices are added in one change, or not at all. ${confirmationNote}`,
    json: changeJsonHelp,
    args: [{ name: 'names', summary: 'the names of the new nodes, or their join requests', variadic: true }],
    options: [
      {
        name: 'file',
        summary: 'a file with one device name or join request per line',
        value: text('file'),
        repeatable: true,
      },
      {
        name: 'role',
        summary: 'a validator can become leader; a device only follows',
        value: choice('validator', 'device'),
      },
      { name: 'mac', summary: "the MAC address of the node's radio (default: generated)", value: text('mac') },
      {
        name: 'server',
        summary: "public URL of a new validator's nats-server, such as tls://v4.example.com:4222",
        value: text('url'),
      },
      {
        name: 'threshold',
        summary: 'number of validators required to sign a token (default: a majority of three or more)',
        value: integerInRange(1, validatorsMax),
      },
      ...signingOptions,
    ],
    examples: {
      'isochron membership add device-2 --role device': 'add a device to the running cluster',
      'isochron membership add --file devices.txt --role device': 'add many devices in one change',
    },
  },
  {
    name: 'remove',
    summary: 'remove a member',
    description: `Removes a member, disconnects it and revokes its keys. A validator first hands over its stored data, and the ledger continues without it. Its revocation ends all tokens, so the devices obtain new ones. The command says when the machine may be switched off, and exits 1 if the data is still moving after 90 seconds. ${confirmationNote}`,
    json: changeJsonHelp,
    args: [memberArgument],
    options: [...signingOptions, acceptLossOption],
    examples: { 'isochron membership remove device-2': 'retire a device' },
  },
  {
    name: 'revoke',
    summary: 'lock out a member at once',
    description: `Removes a member and revokes its keys, without waiting for a validator to hand over its data. Its epoch keys and tokens become invalid at once. Revoking a validator invalidates those of all devices, which then obtain new ones. ${confirmationNote}`,
    json: changeJsonHelp,
    args: [memberArgument],
    options: [...signingOptions, acceptLossOption],
    examples: { 'isochron membership revoke device-2': 'lock out a stolen device' },
  },
  {
    name: 'apply',
    summary: 'finish an interrupted or incomplete change',
    description:
      'Performs the steps that are still due: it delivers a saved membership, authorises the validators to continue the ledger, and revokes a removed validator once its data has moved. It waits up to a minute for each step, and exits 1 unless the change is complete. You can safely repeat it. On a terminal it asks for confirmation.',
    json: '{cluster, complete, reason}',
    options: [{ name: 'wait', summary: 'wait without a timeout' }, ...signingOptions],
    examples: { 'isochron membership apply': 'do what isochron status reports as due' },
  },
  {
    name: 'push',
    summary: 'distribute a membership that was signed elsewhere',
    description: `Sends a signed membership to the validators, which pass it on to the devices. It must be based on the current membership. ${confirmationNote}`,
    json: changeJsonHelp,
    args: [{ name: 'file', summary: 'a signed membership file', required: true }],
    examples: { 'isochron membership push membership.json': 'apply a change that was signed offline' },
  },
  {
    name: 'renew',
    summary: 'extend the membership expiry date, and sign changed parameters',
    description: `Re-signs the current membership with the parameters that were edited in isochron.json, which the nodes then apply by themselves. If keys/system.nk is present, it also renews the administrator authorisation for a year. ${confirmationNote}`,
    json: changeJsonHelp,
    options: signingOptions,
    examples: { 'isochron membership renew': 'renew the membership before it expires' },
  },
  {
    name: 'new-logins',
    summary: 'rotate the operator, viewer and host credentials',
    description: `Generates new operator and viewer keys, and a new keys/host.nk for isochron up. The servers then reject the old keys. ${confirmationNote}`,
    json: changeJsonHelp,
    options: signingOptions,
    examples: { 'isochron membership new-logins': 'lock out an operator who has left' },
  },
  {
    name: 'hand-over',
    summary: 'rotate the administrator, operator, viewer and token keys',
    description: `Generates new administrator, operator, viewer, host and token signing keys, and invalidates all previous ones. It also replaces the CA that init created. It requires keys/system.nk or --deputy. ${confirmationNote}`,
    json: changeJsonHelp,
    args: [{ name: 'file', summary: 'restore the members and parameters of this earlier membership file' }],
    options: [deputyOption],
    examples: {
      'isochron membership hand-over': 'let a new administrator take over',
      'isochron membership hand-over old.json': 'undo changes made with a stolen key',
    },
  },
] as const satisfies readonly SubcommandSpec[];

const matSubcommands = [
  {
    name: 'grant',
    summary: 'issue a token for a device',
    description:
      'Issues a token without requiring the device to prove possession of its keys, and prints it in base64. A device given by name or MAC address must already have keys for the epoch. The grant is recorded in the audit log.',
    json: '{mat, token}',
    args: [{ name: 'device', summary: 'a device name, MAC address or pseudonym (24 hex digits)', required: true }],
    options: [
      {
        name: 'epoch',
        summary: 'epoch to issue the token for (default: the current epoch)',
        value: integerInRange(0, epochMax),
      },
    ],
    examples: {
      'isochron mat grant device-1': 'issue a token for the current epoch',
      'isochron mat grant 9f3c51d07a2be84466d1c0aa': 'issue a token for a pseudonym',
    },
  },
  {
    name: 'list',
    summary: 'list the unexpired tokens',
    description: 'Lists the unexpired tokens of all validators, with their device, epoch and issuers.',
    json: '{cluster, tokens}',
    examples: { 'isochron mat list': 'show which devices hold a token' },
  },
  {
    name: 'verify',
    summary: 'check whether a token is valid',
    description: 'Prints ok and exits 0 if the token is valid. Otherwise it prints the reason and exits 1.',
    json: '{valid, reason}',
    args: [{ name: 'token', summary: 'the token in base64', required: true }],
    examples: { 'isochron mat verify "$token" && echo welcome': 'check a token in a script' },
  },
  {
    name: 'revoke',
    summary: 'revoke a token, or all tokens issued to a device',
    description: 'Makes every validator reject the tokens. The revocation is recorded in the audit log.',
    json: '{matId, revoked, matIds}',
    args: [{ name: 'target', summary: 'a token, token id, pseudonym, device name or MAC address', required: true }],
    examples: {
      'isochron mat revoke "$token"': 'revoke one token',
      'isochron mat revoke device-1': 'revoke all valid tokens issued to a device',
    },
  },
  {
    name: 'redeal',
    summary: 'rotate the key that signs tokens',
    description:
      'Generates a new group key, distributes its shares to the validators, rotates the nats-server route secret, and lists any nodes that must be restarted. It requires keys/admin.nk. If keys/system.nk is also present, it renews the administrator authorisation for a year. On a terminal it asks for confirmation.',
    json: '{cluster, dir, seq, groupKey, threshold, thresholdBefore, validators, overlapMs, running, nodes}',
    args: [{ name: 'dir', summary: 'the cluster directory' }],
    options: [
      {
        name: 'threshold',
        summary: 'number of validators required to sign a token (default: unchanged)',
        value: integerInRange(1, validatorsMax),
      },
      { name: 'revoke', summary: 'reject tokens signed with the previous key at once, because a share was stolen' },
      deputyOption,
    ],
    examples: { 'isochron mat redeal lab --threshold 2': 'rotate the key and require two signers' },
  },
] as const satisfies readonly SubcommandSpec[];

export const membershipCommands = [
  {
    name: 'membership',
    summary: 'list, add and remove cluster members',
    description:
      'Shows and changes the members of a cluster without stopping it. Changes are signed with keys/admin.nk, which never leaves this process.',
    subcommands: membershipSubcommands,
    args: [
      actionArgument(membershipSubcommands),
      { name: 'operand', summary: 'a member, join request or file' },
      { name: 'more', summary: 'further devices to add', variadic: true },
    ],
    examples: {
      'isochron membership show': 'list the members',
      'isochron membership add device-2 --role device': 'add a device',
    },
  },
  {
    name: 'replace',
    summary: 'rebuild a node on a new disk or machine',
    description: `Rebuilds the node's directory inside the cluster directory with new keys, and revokes the old ones. A validator also gets a new token key share and certificate, and its revocation ends all tokens. Under isochron up, the node restarts immediately. For a remote node, the command prints what to copy and run. If it is interrupted before that, run it again; afterwards, run isochron membership apply --wait. ${confirmationNote}`,
    json: changeJsonHelp,
    args: [{ name: 'node', summary: 'the node name', required: true, value: text('node', 'node') }],
    options: [
      { name: 'revoke', summary: 'permanently revoke the old keys (the default)' },
      { name: 'no-revoke', summary: 'keep the tokens and the CA, because the old disk is known to be destroyed' },
      { name: 'wait', summary: 'wait until the new validator is running, and then finish the change' },
      acceptLossOption,
      {
        name: 'server',
        summary: 'new address of its nats-server, such as v3.example.com or tls://v3.example.com:4222',
        value: text('address'),
      },
      adminKeyOption,
    ],
    examples: {
      'isochron replace validator-3': 'recover from a lost disk',
      'isochron replace device-2': 'replace a failed or stolen device',
    },
  },
  {
    name: 'rebuild',
    summary: 'replace all validators after every one was lost',
    description: `Prepares a new directory for every validator, in one membership that supersedes all earlier ones. It needs the system key, and replaces all other keys except those of the devices. Stored actors then wait for restore or accept-loss, and the ledger starts again. If the cluster directory was lost too, restore it first. The command refuses if a validator is still running. If it is interrupted, run it again. ${confirmationNote}`,
    json: changeJsonHelp,
    options: [
      {
        name: 'membership',
        summary: "a surviving device's membership.json or directory, with the changes since the backup",
        value: text('path', 'file'),
        repeatable: true,
      },
      {
        name: 'server',
        summary: "new address of a validator's nats-server, such as validator-1=v7.example.com",
        value: text('name=address'),
        repeatable: true,
      },
      { ...acceptLossOption, summary: 'continue even if a validator still has its data' },
      deputyOption,
    ],
    examples: {
      'isochron rebuild --membership device-1/membership.json': 'rebuild at the same addresses',
      'isochron rebuild --server validator-1=v7.example.com': 'give one validator a new address',
    },
  },
  {
    name: 'move',
    summary: "change the address of a validator's nats-server",
    description: `Issues a new certificate, and updates the address in the configuration files and the membership. Running nodes pick it up from the membership. Under isochron up, the server restarts on the new address immediately. For a remote server, the command prints what to copy and run. If it is interrupted, run it again. ${confirmationNote}`,
    json: changeJsonHelp,
    args: [
      { name: 'node', summary: 'the validator', required: true, value: text('node', 'node') },
      {
        name: 'address',
        summary: 'v3.example.com, v3.example.com:4222 or tls://v3.example.com:4222',
        required: true,
        value: text('address'),
      },
    ],
    options: [adminKeyOption],
    examples: { 'isochron move validator-3 v9.example.com': 'switch to a new host name' },
  },
  {
    name: 'enrol',
    summary: 'enrol a fleet of devices by MAC address and public key',
    description:
      'Each line of the file contains a MAC address and an X25519 public key in hex. Blank lines, headings and lines that start with # are skipped, and any other line without one MAC address is an error. Enrolled devices can get keys at once. Enrolling a device again replaces its key, and revokes the keys and tokens of the previous one. An unreachable validator catches up when it reconnects. Exits 1 if a device was rejected or no validator could be reached.',
    json: '{devices, validators, failed, refused}',
    args: [
      {
        name: 'file',
        summary: 'the list of devices, or - for stdin; with --remove, also a MAC address',
        required: true,
      },
    ],
    options: [{ name: 'remove', summary: 'remove the devices, and permanently revoke their keys and tokens' }],
    examples: {
      'isochron enrol fleet.txt': 'enrol the devices with every validator',
      'grep -v lost fleet.txt | isochron enrol -': 'read the list from a pipe',
      'isochron enrol --remove 06:00:00:00:00:01': 'lock out a stolen device',
    },
  },
  {
    name: 'mat',
    summary: 'grant, list, verify and revoke admission tokens',
    description: 'Manages admission tokens (MATs): short-lived tokens for devices, signed by the validators.',
    subcommands: matSubcommands,
    args: [actionArgument(matSubcommands), { name: 'operand', summary: 'a device, token or directory' }],
    examples: { 'isochron mat verify "$(isochron mat grant device-1)"': 'issue a token and verify it' },
  },
] as const satisfies readonly CommandSpec[];
