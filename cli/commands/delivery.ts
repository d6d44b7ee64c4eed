/** `isochron delivery` splits secrets into shares for several holders, and lets operators track their delivery. */

import { callerName } from '../../cluster/connect.ts';
import type { VerbReply } from '../../protocol/verbs.ts';
import type { Arguments, Handler } from '../arguments.ts';
import { confirmRisk } from '../confirm.ts';
import { connectDeliveryService } from '../delivery/connection.ts';
import { create, startUpgrade } from '../delivery/dealing.ts';
import { log, nameBackup } from '../delivery/log.ts';
import { formatBackupId, requiredOperand } from '../delivery/operands.ts';
import { register } from '../delivery/register.ts';
import { contributeToReshare, removeHolder, startReshare, verifyHolders } from '../delivery/resharing.ts';
import {
  checkShares,
  combine,
  confirmShare,
  generateOrPrintKey,
  printShare,
  requestShare,
} from '../delivery/shares.ts';
import { showHolders, status } from '../delivery/status.ts';
import { exitCodes } from '../exitCodes.ts';
import { type TableColumn, tableLines } from '../render/table.ts';
import { plain } from '../render/text.ts';
import { formatDuration } from '../times.ts';

export const run: Handler<'delivery'> = async (context, args) => actions[args.action](context, args);

// ── Retry and profile ───────────────────────────────────────────────────────

const retry: Handler<'delivery'> = async (context, args) => {
  const id = requiredOperand(args).toLowerCase();
  const { ask } = await connectDeliveryService(context);
  const record = await ask('delivery.retry', () => ({ delivery_id: id, by: callerName() }));
  context.output.confirmation(record, () => `${record.client_id} can request the share again`);
  return exitCodes.ok;
};

const showProfile: Handler<'delivery'> = async (context) => {
  const { ask } = await connectDeliveryService(context);
  let validator = '';
  const reply = await ask('delivery.profile', (name) => {
    validator = name;
    return {};
  });
  const { PENDING, DELIVERED, CONFIRMED, FAILED } = reply.counts;
  const total = PENDING + DELIVERED + CONFIRMED + FAILED;
  context.output.result(reply, () =>
    [
      `${validator} stores ${total} deliveries (${(reply.bytes / 1e6).toFixed(1)} MB); secp256k1 implementation: ${reply.curve}`,
      '',
      ...tableLines(latencyColumns, reply.steps, context.output),
    ].join('\n'),
  );
  return exitCodes.ok;
};

type RequestLatency = VerbReply<'delivery.profile'>['steps'][number];

const latencyColumns: readonly TableColumn<RequestLatency>[] = [
  { title: 'REQUEST', text: ({ step }) => step },
  { title: 'COUNT', text: ({ count }) => String(count), align: 'right' },
  { title: 'MEAN', text: ({ mean }) => formatDuration(1_000 * mean), align: 'right' },
  { title: 'P99', text: ({ p99 }) => formatDuration(1_000 * p99), align: 'right' },
];

// ── Repair and restore ──────────────────────────────────────────────────────

/** Repair and restore read every stored share, so they get a long timeout. */
const repairRequestOptions = { timeoutMs: 55_000 };

const repair: Handler<'delivery'> = async (context, args) => {
  const { ask } = await connectDeliveryService(context);
  const request = { check: args.check, by: callerName() };
  const reply = await ask('delivery.repair', () => request, repairRequestOptions);
  const lines = reply.found.map(
    ({ problem, count, mended: isRepaired }) => `${count} × ${plain(problem)}${isRepaired ? ': repaired' : ''}`,
  );
  context.output.result(reply, () => (lines.length === 0 ? 'no problems found' : lines.join('\n')));
  return reply.found.every(({ mended: isRepaired }) => isRepaired) ? exitCodes.ok : exitCodes.failure;
};

const restore: Handler<'delivery'> = async (context, args) => {
  const { output } = context;
  const [backup] = args.operands;
  if (backup !== undefined) {
    const question = `Replace all deliveries with those in ${backup}?`;
    if (!(await confirmRisk(context, 'delivery restore replaces all deliveries', question))) return exitCodes.failure;
  }
  const { ask } = await connectDeliveryService(context);
  const request = { ...(backup === undefined ? {} : { backup }), by: callerName() };
  const reply = await ask('delivery.restore', () => request, repairRequestOptions);
  output.result(reply, () => {
    if (reply.restored !== undefined) return `restored the deliveries from ${reply.restored}`;
    return (
      reply.backups.join('\n') || 'no backups yet: the first one is written within a minute of sharing the first secret'
    );
  });
  if (reply.saved !== undefined)
    output.message(
      `the previous deliveries were saved as ${reply.saved}; to undo this, run: isochron delivery restore ${reply.saved}`,
    );
  for (const { backup_id, next_backup_id } of reply.forgotten ?? [])
    output.message(
      `the restored data predates the resharing of backup ${formatBackupId(backup_id, reply.names)} into ${next_backup_id}; if the old shares have been deleted, restore ${reply.saved} again`,
    );
  if (reply.restored !== undefined) output.message('check the shares with: isochron delivery repair --check');
  return exitCodes.ok;
};

const actions: Readonly<Record<Arguments<'delivery'>['action'], Handler<'delivery'>>> = {
  key: generateOrPrintKey,
  register,
  create,
  request: requestShare,
  confirm: confirmShare,
  check: checkShares,
  print: printShare,
  combine,
  reshare: startReshare,
  contribute: contributeToReshare,
  verify: verifyHolders,
  remove: removeHolder,

  status,
  holders: showHolders,
  log,
  name: nameBackup,
  retry,
  repair,
  restore,
  upgrade: startUpgrade,
  profile: showProfile,
};
