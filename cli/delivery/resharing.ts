/**
 * `isochron delivery reshare|contribute|verify|remove` manage the set of holders of a secret. In a resharing, the
 * current holders each contribute a part, from which new holders get new shares without anyone reconstructing the
 * secret. A backup is one set of shares.
 */

import { resolve } from 'node:path';
import type { HolderKey } from '../../client/delivery/dealer.ts';
import { callerName } from '../../cluster/connect.ts';
import { UsageError } from '../../cluster/errors.ts';
import { fingerprintOf } from '../../protocol/delivery/signed.ts';
import type { VerbReply } from '../../protocol/verbs.ts';
import type { Arguments, Handler } from '../arguments.ts';
import { confirmRisk } from '../confirm.ts';
import type { Context } from '../context.ts';
import { exitCodes } from '../exitCodes.ts';
import { dateTimeText } from '../times.ts';
import { connectDeliveryService, type DeliveryConnection, loadAdministratorKey } from './connection.ts';
import { createDealer } from './dealing.ts';
import { readSingleShare } from './files.ts';
import { formatBackupId, parseBackupId, parseClientName, parseRecipients, requiredOperand } from './operands.ts';
import { connectHolder } from './shares.ts';

export const startReshare: Handler<'delivery'> = async (context, args) => {
  const backup_id = parseBackupId(requiredOperand(args));
  const newHolders = parseRecipients(args);
  const { threshold } = args;
  if ((newHolders.length === 0) !== (threshold === undefined))
    throw new UsageError(
      'delivery reshare needs both --threshold <number> and --to <client>,<client>,…, or neither (to show progress)',
    );
  const connection = await connectDeliveryService(context);
  const request = {
    backup_id,
    by: callerName(),
    ...(args.cancel ? { cancel: true } : {}),
    ...(threshold === undefined ? {} : { threshold, to: newHolders }),
  };
  const isSigned =
    !args.cancel && (await signNewHolderList(context, args, connection, backup_id, { threshold, to: newHolders }));
  const reply = await connection.ask('delivery.reshare', () => (isSigned ? { backup_id } : request));
  const { output } = context;
  output.result(reply, () => output.rewriteCommands(reshareText(reply)));
  if (threshold !== undefined && !isSigned)
    output.message('no administrator has signed the new holder list, so holders will refuse to contribute');
  return exitCodes.ok;
};

interface ResharePlan {
  readonly threshold: number | undefined;
  readonly to: readonly string[];
}

/**
 * Signs the list of new share holders if an administrator key is available. This also works for a resharing that
 * release 0.3 or earlier started without a signature.
 */
const signNewHolderList = async (
  context: Context,
  args: Arguments<'delivery'>,
  connection: DeliveryConnection,
  backupId: string,
  plan: ResharePlan,
): Promise<boolean> => {
  if (loadAdministratorKey(context, args, connection) === undefined) return false;
  const fetchUnsignedReshare = async (): Promise<ResharePlan | undefined> => {
    const { reshare: activeReshare } = await connection.ask('delivery.secret', () => ({ backup_id: backupId }));
    return activeReshare?.signed === false ? activeReshare : undefined;
  };
  const { threshold, to: newHolders } = (plan.threshold === undefined ? await fetchUnsignedReshare() : plan) ?? {};
  if (threshold === undefined || newHolders === undefined) return false;
  const { holders } = await createDealer(context, args, connection).reshare(backupId, threshold, newHolders);
  context.output.message(`signed as administrator: ${holders.map(holderText).join(', ')}`);
  return true;
};

const holderText = ({ clientId, publicKey, standing: signatureStatus }: HolderKey): string =>
  `${clientId} (${fingerprintOf(publicKey)}${signatureStatus === 'signed' ? '' : ', whose earlier signature is vouched for only by the validators'})`;

const reshareText = (reply: VerbReply<'delivery.reshare'>): string => {
  const {
    next_backup_id: nextBackupId,
    state,
    taken: contributors = [],
    refused: rejectedContributors = [],
    threshold,
    to: newHolders = [],
  } = reply;
  const { from: currentHolders = [], needed: requiredContributions = 0, unproven: unprovenHolders = [] } = reply;
  const problems = rejectedContributors.map((name) => `the contribution from ${name} does not match ${name}'s share`);
  if (unprovenHolders.length > 0)
    problems.push(
      `confirmed without proof of possession (these holders run an earlier version): ${unprovenHolders.join(', ')}`,
    );
  if (state === 'replaced')
    return [
      `this backup was replaced by ${nextBackupId}. Its old shares can still recover the secret, so all holders should delete them`,
      ...problems,
    ].join('\n');
  if (state === 'cancelled')
    return nextBackupId === undefined
      ? 'resharing cancelled'
      : `resharing cancelled; holders who received a share of backup ${nextBackupId} should delete it`;
  const summary = `new shares for ${newHolders.join(', ')}, any ${threshold} of which can recover the secret`;
  if (state === 'delivering')
    return [
      `${summary}. Each holder downloads their share with:`,
      `  isochron delivery request ${nextBackupId} --as <key> --server <url> -o <file>`,
      'The old shares remain current until all new holders have confirmed theirs.',
      'If a new holder loses a key or share before then, use --cancel and start again.',
      ...problems,
    ].join('\n');
  if (new Set([...currentHolders, ...contributors]).size < requiredContributions)
    problems.push(
      `The resharing cannot finish yet: fewer than ${requiredContributions} registered holders have confirmed a share.`,
    );
  return [
    `${summary}. ${requiredContributions} of ${currentHolders.join(', ') || 'the holders who have confirmed their shares'} must contribute by running:`,
    '  isochron delivery contribute <share> --as <key> --server <url>',
    contributors.length === 0 ? 'No contributions yet.' : `Contributed so far: ${contributors.join(', ')}.`,
    ...problems,
  ].join('\n');
};

export const contributeToReshare: Handler<'delivery'> = async (context, args) => {
  const file = resolve(context.cwd, requiredOperand(args));
  const share = readSingleShare(context, file);
  if (args.server.length === 0) await signPendingReshare(context, args, share.backupId);
  const client = await connectHolder(context, args);
  const reply = await client.contribute(
    share,
    ({ signed_at, threshold, to: newHolders }) => {
      const names = newHolders.map(({ client_id }) => client_id).join(', ');
      const keys = newHolders.map(({ client_id, fingerprint }) => `  ${fingerprint}  ${client_id}`);
      const { output } = context;
      output.message(
        [
          `signed by an administrator on ${dateTimeText(signed_at)}; each fingerprint must match the one its holder gets from 'isochron delivery key':`,
          ...keys,
        ].join('\n'),
      );
      const risk = `delivery contribute lets any ${threshold} of ${names} recover the secret`;
      return confirmRisk(context, risk, `Let any ${threshold} of ${names} recover the secret?`);
    },
    context.signal,
  );
  if (reply === undefined) return exitCodes.failure;
  const document = { backup_id: share.backupId, file, ...reply };
  context.output.confirmation(document, () => `contribution sent: ${reply.taken} of ${reply.needed} received`);
  context.output.message(`keep ${file} until the new holders have their shares, then delete it`);
  return exitCodes.ok;
};

/** Signs a resharing started by 0.3 or earlier, using the administrator key in the cluster directory. */
const signPendingReshare = async (context: Context, args: Arguments<'delivery'>, backupId: string): Promise<void> => {
  const connection = await connectDeliveryService(context);
  await signNewHolderList(context, args, connection, backupId, { threshold: undefined, to: [] });
};

export const verifyHolders: Handler<'delivery'> = async (context, args) => {
  const [id] = args.operands;
  const request = {
    ...(id === undefined ? {} : { backup_id: parseBackupId(id) }),
    by: callerName(),
  };
  const { ask } = await connectDeliveryService(context);
  const reply = await ask('delivery.verify', () => request);
  const { output } = context;
  output.result(reply, () => {
    const waitingNote = reply.waiting === 0 ? '' : `; not yet delivered: ${reply.waiting}`;
    return `proofs requested: ${reply.asked}${waitingNote}`;
  });
  output.message('each holder responds with: isochron delivery confirm <share> --as <key> --server <url>');
  return exitCodes.ok;
};

export const removeHolder: Handler<'delivery'> = async (context, args) => {
  const clientId = parseClientName(requiredOperand(args));
  const risk = 'delivery remove revokes a holder, and only an administrator can undo it';
  if (!(await confirmRisk(context, risk, `Stop delivering shares to ${clientId}?`))) return exitCodes.failure;
  const { ask } = await connectDeliveryService(context);
  const reply = await ask('delivery.remove', () => ({ client_id: clientId, by: callerName() }));
  const { output } = context;
  output.confirmation(reply, () => `${clientId} was removed and will receive no more shares`);
  const { names } = reply;
  for (const backupId of reply.waiting)
    output.message(`the undelivered share of backup ${formatBackupId(backupId, names)} no longer has a recipient`);
  for (const backupId of reply.held)
    output.message(
      `${clientId} still has a share of backup ${formatBackupId(backupId, names)}; create new shares for the other holders with isochron delivery reshare`,
    );
  return exitCodes.ok;
};
