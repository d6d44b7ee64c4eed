/** `isochron migrate` moves the keyed actors on a NATS server to the commit-log layout, and changes their shard counts. */
import { migrateLayout } from '../../../runtime/durable/admin/migrateLayout.ts';
import type { Arguments } from '../../arguments.ts';
import type { Context } from '../../context.ts';
import { formatCount, plain } from '../../render/text.ts';
import { resolveServerLocation, throwWithLoginAdvice } from '../../storedActors.ts';

export const run = async (context: Context, args: Arguments<'migrate'>): Promise<undefined> => {
  const { clock, output, random } = context;
  const { place: server, login } = await resolveServerLocation(
    context,
    args.server,
    'Database files need no migration',
  );
  const migrated: { actor: string; records: number; historySegments: number; deadLetters: number }[] = [];
  const resharded: { actor: string; shards: number }[] = [];
  await migrateLayout({
    server,
    login: { ...login, maxBytes: args.maxBytes },
    clock,
    namespace: args.namespace,
    actor: args.actor,
    shards: args.shards === undefined ? undefined : Number(args.shards),
    random,
    onWarning: (text) => output.warn(text),
    onResharded: (actor, shards) => {
      resharded.push({ actor, shards });
      output.message(`${plain(actor)}: now has ${formatCount(shards, 'shard')}`);
    },
    onMigrated: (actor, { record: records, past: historySegments, letter: deadLetters }) => {
      migrated.push({ actor, records, historySegments, deadLetters });
      const parts = [
        formatCount(records, 'record'),
        formatCount(historySegments, 'history segment'),
        formatCount(deadLetters, 'dead letter'),
      ];
      output.message(`${plain(actor)}: copied and verified ${parts.join(', ')}`);
    },
  }).catch(throwWithLoginAdvice);
  const { size: changedCount } = new Set([...migrated, ...resharded].map(({ actor }) => actor));
  output.result({ migrated, resharded }, () =>
    changedCount === 0 ? 'There is nothing to migrate.' : `Migrated ${formatCount(changedCount, 'definition')}.`,
  );
  return undefined;
};
