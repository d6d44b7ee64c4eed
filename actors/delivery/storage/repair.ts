/** The consistency check and repair of the delivery database (`isochron delivery repair`). */
import type { VerbReply, VerbRequest } from '../../../protocol/verbs.ts';
import { delay } from '../../../timing/waiting.ts';
import type { ServerContext } from '../serverContext.ts';
import { runCommand } from './commands.ts';

/**
 * An inconsistency in the tables: its description, a query that counts the affected rows, and the command that fixes
 * it.
 */
interface ConsistencyCheck {
  readonly problem: string;
  readonly countSql: string;
  readonly repair: Parameters<typeof runCommand>[1];
}

const consistencyChecks: readonly ConsistencyCheck[] = [
  {
    problem: 'confirmed shares that are still stored',
    countSql: "SELECT count(*) FROM delivery WHERE status = 'CONFIRMED' AND kept_share IS NOT NULL",
    repair: 'repair.confirmed',
  },
  {
    problem: 'history of deliveries that do not exist',
    countSql: 'SELECT count(*) FROM history WHERE delivery NOT IN (SELECT number FROM delivery)',
    repair: 'repair.history',
  },
  {
    problem: 'wrong totals',
    countSql:
      'SELECT count(*) FROM tally WHERE count <> (SELECT count(*) FROM delivery WHERE delivery.status = tally.status)',
    repair: 'repair.tally',
  },
];

/** Checks the delivery database and fixes the inconsistencies that it can. In the reply, `mended` means repaired. */
export const repair = async (server: ServerContext, { check: isDryRun = false }: VerbRequest<'delivery.repair'>) => {
  const { tables } = server;
  const problems: VerbReply<'delivery.repair'>['found'] = [];
  const integrityError = await tables.findDamage();
  if (integrityError !== undefined)
    problems.push({ problem: `the database file is damaged: ${integrityError}`, count: 1, mended: false });
  for (const { problem, countSql, repair: repairCommand } of consistencyChecks) {
    const count = Number(tables.rows(countSql)[0]?.[0]);
    if (count === 0) continue;
    if (!isDryRun) await tables.write(() => runCommand(tables, repairCommand));
    problems.push({ problem, count, mended: !isDryRun });
  }
  const unreadableCount = await countUnreadableShares(server);
  if (unreadableCount > 0)
    problems.push({ problem: 'shares that this node cannot read', count: unreadableCount, mended: false });
  return { found: problems };
};

const countUnreadableShares = async ({ keys, records, world }: ServerContext): Promise<number> => {
  let count = 0;
  let lastNumber: number | undefined = 0;
  while (lastNumber !== undefined) {
    const shares = records.listStoredShares(lastNumber);
    for (const { deliveryId, ciphertext } of shares) {
      try {
        keys.decrypt(ciphertext, deliveryId);
      } catch {
        count += 1;
      }
    }
    lastNumber = shares.at(-1)?.number;
    // Yield to other actors between batches.
    await delay(world.clock, 0);
  }
  return count;
};
