/** `isochron migrate` moves the data that versions 0.3 and 0.4 stored on a NATS server to the commit-log layout. */
import { UsageError } from '../../../cluster/errors.ts';
import { migrateLayout } from '../../../runtime/durable/admin/migrateLayout.ts';
import type { Arguments } from '../../arguments.ts';
import type { Context } from '../../command.ts';
import { count, plain } from '../../render/text.ts';
import { resolveStoreLocation, throwWithLoginAdvice } from '../../storedActors.ts';

export const run = async (context: Context, args: Arguments<'migrate'>): Promise<undefined> => {
  const { clock, output } = context;
  const { place: server, login } = resolveStoreLocation(context, args.server);
  if (login === undefined)
    throw new UsageError('specify a NATS server URL, such as nats://127.0.0.1:4222. Database files need no migration');
  const migrated: { actor: string; records: number; historySegments: number; deadLetters: number }[] = [];
  await migrateLayout({
    server,
    login: { ...login, maxBytes: args.maxBytes },
    clock,
    namespace: args.namespace,
    onMigrated: (actor, { record, past, letter }) => {
      migrated.push({ actor, records: record, historySegments: past, deadLetters: letter });
      const parts = [count(record, 'record'), count(past, 'history segment'), count(letter, 'dead letter')];
      output.message(`${plain(actor)}: copied and verified ${parts.join(', ')}`);
    },
  }).catch(throwWithLoginAdvice);
  output.result({ migrated }, () =>
    migrated.length === 0 ? 'There is nothing to migrate.' : `Migrated ${count(migrated.length, 'definition')}.`,
  );
  return undefined;
};
