/**
 * `isochron mat grant|list|verify|revoke|redeal` lets operators manage admission tokens. A token (MAT) is issued to a
 * pseudonym, which identifies a device for one epoch.
 */

import { askVerb } from '../../bus/askVerb.ts';
import { callerName, connectOperator, type OperatorConnection } from '../../cluster/connect.ts';
import { UsageError } from '../../cluster/errors.ts';
import { findReadyValidator } from '../../cluster/status/gather.ts';
import { fromBase64, toHex } from '../../protocol/bytes.ts';
import { IsochronError } from '../../protocol/errors.ts';
import { readMac } from '../../protocol/mac.ts';
import { decodeToken } from '../../protocol/tokens/mats.ts';
import type { VerbReply, VerbRequest } from '../../protocol/verbs.ts';
import { pollUntil } from '../../timing/waiting.ts';
import type { Arguments, Handler } from '../arguments.ts';
import type { Context } from '../context.ts';
import { exitCodes } from '../exitCodes.ts';
import { type TableColumn, tableLines } from '../render/table.ts';
import { plain } from '../render/text.ts';
import { timeText } from '../times.ts';
import { applyDeputyOption } from './membership/membership.ts';

/** Threshold signing involves several validators, so it takes longer than an ordinary request. */
const signingRequestOptions = { timeoutMs: 10_000 };

/** Returns the required operand without whitespace, which copying a token can introduce. */
const subjectOf = ({ operand = '' }: Arguments<'mat'>): string => operand.replace(/\s/g, '');

const connectValidator = async (context: Context) => {
  const connection = await connectOperator(context);
  return { ...connection, validator: await findReadyValidator(connection) };
};

/** How long a lookup by device name is retried. A device has no keys for a moment after each epoch begins. */
const deviceKeysTimeoutMs = 3_000;
const deviceKeysRetryMs = 200;

/** @throws UsageError */
const parseGrantee = (
  { nodes }: OperatorConnection,
  text: string,
): { device: string } | { devicePseudonym: string } => {
  const devices = nodes.filter(({ role }) => role === 'device').map(({ name }) => name);
  if (/^[0-9a-f]{24}$/i.test(text)) return { devicePseudonym: text.toLowerCase() };
  const device = devices.includes(text) ? text : readMac(text);
  if (device !== undefined) return { device };
  const example = devices[0] === undefined ? '' : ` such as ${devices[0]}`;
  throw new UsageError(`expected a device name${example}, a MAC, or a pseudonym of 24 hex digits, got '${text}'`);
};

const requestToken = async (
  { clock, signal }: Context,
  connection: OperatorConnection,
  args: Arguments<'mat'>,
  subject: string,
) => {
  const { bus } = connection;
  const grantee = parseGrantee(connection, subject);
  const validator = await findReadyValidator(connection);
  let lastError: unknown;
  const tryGrant = async () => {
    const { clusterHead: leader, epoch } = await askVerb(bus, validator, 'epoch.get', {});
    // Ask the leader if possible. Devices derive their keys with it, so it learns their new pseudonyms first.
    const issuer = 'device' in grantee ? (leader ?? validator) : validator;
    const request = { ...grantee, epoch: args.epoch ?? epoch, by: callerName() };
    try {
      return await askVerb(bus, issuer, 'mat.grant', request, signingRequestOptions);
    } catch (error) {
      const hasNoKeys = error instanceof IsochronError && error.code === 'KEYS_NOT_FOUND';
      if (!hasNoKeys) throw error;
      lastError = error;
      return undefined;
    }
  };
  const reply = await pollUntil(clock, tryGrant, {
    intervalMs: deviceKeysRetryMs,
    timeoutMs: deviceKeysTimeoutMs,
    signal,
  });
  if (reply === undefined) throw lastError;
  return reply;
};

const grant: Handler<'mat'> = async (context, args) => {
  const subject = subjectOf(args);
  const reply = await requestToken(context, await connectOperator(context), args, subject);
  context.output.result(reply, () => reply.token);
  const { epoch, issuers, matId, ttlMs } = reply.mat;
  context.output.message(
    `token ${matId} for epoch ${epoch}, signed by ${issuers.join(', ')}, expires in ${ttlMs / 1_000} s`,
  );
  return exitCodes.ok;
};

const verify: Handler<'mat'> = async (context, args) => {
  const token = subjectOf(args);
  const { bus, validator } = await connectValidator(context);
  const reply = await askVerb(bus, validator, 'mat.verify', { token });
  context.output.result(reply, () => reply.reason);
  return reply.valid ? exitCodes.ok : exitCodes.failure;
};

type ListedToken = VerbReply<'mat.list'>['tokens'][number];

const columns: readonly TableColumn<ListedToken>[] = [
  { title: 'TOKEN', text: ({ matId }) => matId },
  { title: 'DEVICE', text: ({ device }) => plain(device ?? '-') },
  { title: 'PSEUDONYM', text: ({ devicePseudonym }) => devicePseudonym },
  { title: 'EPOCH', text: ({ epoch }) => String(epoch), align: 'right' },
  { title: 'ISSUERS', text: ({ issuers }) => plain(issuers.join(',')) },
  { title: 'EXPIRES', text: ({ issuedAtMs, ttlMs }) => timeText(issuedAtMs + ttlMs), dropPriority: 1 },
  {
    title: 'STATE',
    text: ({ revoked }) => (revoked ? 'revoked' : 'valid'),
    colour: ({ revoked }) => (revoked ? 'red' : 'green'),
  },
];

const list: Handler<'mat'> = async (context) => {
  const { bus, cluster, validator } = await connectValidator(context);
  const tokens: ListedToken[] = [];
  for (let cursor = 0, hasMore = true; hasMore; ) {
    const reply = await askVerb(
      bus,
      validator,
      'mat.list',
      { after: cursor, fresh: cursor === 0 },
      signingRequestOptions,
    );
    tokens.push(...reply.tokens);
    if (reply.unreachable !== undefined)
      context.output.message(`the list may be incomplete, because ${reply.unreachable.join(', ')} did not reply`);
    cursor = reply.last;
    hasMore = reply.more;
  }
  const { output } = context;
  output.result({ cluster, tokens }, () =>
    tokens.length === 0 ? 'no valid tokens' : tableLines(columns, tokens, output).join('\n'),
  );
  return exitCodes.ok;
};

const revoke: Handler<'mat'> = async (context, args) => {
  const subject = subjectOf(args);
  const { bus, nodes, validator } = await connectValidator(context);
  const isDevice = nodes.some(({ name, role }) => name === subject && role === 'device');
  const target: Omit<VerbRequest<'mat.revoke'>, 'by'> = isDevice ? { device: subject } : parseRevocationTarget(subject);
  const request = { ...target, by: callerName() };
  const {
    revoked,
    already: wasAlreadyRevoked,
    matIds,
    cutoffs: cutoffCount,
  } = await askVerb(bus, validator, 'mat.revoke', request, signingRequestOptions);
  const noChangeReason = wasAlreadyRevoked === false ? unknownTokenText : 'was already revoked';
  const state = revoked ? 'is revoked' : noChangeReason;
  const tokenIds = target.matId === undefined ? (matIds ?? []) : [target.matId];
  context.output.result({ ...target, revoked, matIds, cutoffs: cutoffCount }, () =>
    tokenIds.length > 0
      ? tokenIds.map((matId) => `${matId} ${state}`).join('\n')
      : emptyRevocationText(subject, cutoffCount),
  );
  return exitCodes.ok;
};

const unknownTokenText =
  'is not a currently valid token that the validators remember (it may have expired, or be older than their restart); its id was added to the revocation list anyway';

/**
 * Describes a revocation whose reply lists no token ids. The validator may still have set a cutoff, which revokes all
 * of the subject's earlier tokens, even those that the issuer lost track of in a restart.
 */
const emptyRevocationText = (subject: string, cutoffCount = 0): string =>
  cutoffCount > 0
    ? `all tokens issued to ${subject} so far are revoked; the validators have no IDs to list`
    : `${subject} has no valid token`;

/**
 * Parses what to revoke: one token or token id, or all tokens of a pseudonym or MAC.
 * @throws UsageError
 */
const parseRevocationTarget = (text: string): Omit<VerbRequest<'mat.revoke'>, 'by'> => {
  if (/^[0-9a-f]{32}$/i.test(text)) return { matId: text.toLowerCase() };
  if (/^[0-9a-f]{24}$/i.test(text)) return { devicePseudonym: text.toLowerCase() };
  const device = readMac(text);
  if (device !== undefined) return { device };
  const mat = decodeToken(tryDecodeBase64(text));
  if (mat === undefined)
    throw new UsageError(
      'expected a token (base64) or its id (32 hex digits), a pseudonym (24 hex digits), or a device by name or MAC',
    );
  return { matId: toHex(mat.matId) };
};

/** Returns no bytes for invalid base64, which the caller then rejects like any other malformed token. */
const tryDecodeBase64 = (text: string): Uint8Array => {
  try {
    return fromBase64(text);
  } catch {
    return new Uint8Array();
  }
};

const redeal: Handler<'mat'> = async (context, args) => {
  const { globals } = context;
  const clusterContext = { ...context, globals: { ...globals, dir: args.operand ?? globals.dir } };
  return (await import('./membership/redeal.ts')).redeal(await applyDeputyOption(clusterContext, args), args);
};

const actions: Readonly<Record<Arguments<'mat'>['action'], Handler<'mat'>>> = { grant, list, verify, revoke, redeal };

export const run: Handler<'mat'> = async (context, args) => actions[args.action](context, args);
