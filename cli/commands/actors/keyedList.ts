/** `isochron ps --keyed` lists stored keyed actors and their states, without activating them. */

import { connectTarget } from '../../../cluster/connect.ts';
import { UsageError } from '../../../cluster/errors.ts';
import { resolveKeyedAddress } from '../../../cluster/keyedRouting.ts';
import { IsochronError } from '../../../protocol/errors.ts';
import { actorsWithWorkMax, stateText } from '../../../protocol/supervisor/withoutSchemas.ts';
import type { VerbReply } from '../../../protocol/verbs.ts';
import type { Arguments } from '../../arguments.ts';
import type { Context } from '../../context.ts';
import { requestKeys } from '../../keyListing.ts';
import { parseJsonOption } from '../../manifest/values.ts';
import { type TableColumn, tableLines } from '../../render/table.ts';
import { plain } from '../../render/text.ts';
import { workColour, workSummary } from '../../render/work.ts';
import { dateTimeText } from '../../times.ts';

type ListedActor = NonNullable<VerbReply<'actor.keys'>['actors']>[number];

const pageSizeMax = 1_000;

export const listKeyedActors = async (context: Context, name: string, args: Arguments<'ps'>): Promise<undefined> => {
  const { output } = context;
  const filter = parseFilter(args);
  // Scripts read one key per line, so a pipe never gets the table.
  const showsTable = output.interactive;
  const details = showsTable || output.json;
  const connection = await connectTarget(context);
  const address = await resolveKeyedAddress(connection, name, output);
  const { id } = address;
  let work = showsTable || output.json;
  const fetchPage = (after: string | undefined, limit: number): Promise<VerbReply<'actor.keys'>> =>
    requestKeys(context, connection, address, { ...filter, details, work, after, limit }).catch((error: unknown) => {
      // Large indexed fields can make a full page exceed the size limit of a message.
      if (!(error instanceof IsochronError) || error.code !== 'PAYLOAD_TOO_LARGE' || limit === 1) throw error;
      return fetchPage(after, Math.ceil(limit / 4));
    });
  const keys: string[] = [];
  const actors: ListedActor[] = [];
  let after: string | undefined;
  do {
    const page = await fetchPage(after, pageSizeMax);
    // The work of jobs is indexed, but that of other actors costs a read each.
    work &&= page.jobStates !== undefined;
    after = page.next;
    keys.push(...page.keys);
    actors.push(...(page.actors ?? []));
  } while (after !== undefined);
  output.result({ actor: id, keys, actors }, () =>
    (showsTable
      ? tableLines(work ? jobColumns(context.clock.now()) : actorColumns(context.clock.now()), actors, output)
      : keys.map(plain)
    ).join('\n'),
  );
  if (showsTable && !output.json && !work && actors.length > actorsWithWorkMax)
    output.message(
      `pending work is shown for the first ${actorsWithWorkMax} actors; narrow the list with --state or --search`,
    );
};

const parseFilter = ({ abandoned, lane, search, state, status, where }: Arguments<'ps'>) => {
  const fields = where === undefined ? undefined : parseJsonOption('--where', where);
  if (fields !== undefined && (typeof fields !== 'object' || fields === null))
    throw new UsageError(`--where: expected a JSON object, such as '{"customer":"Ann"}'`);
  return {
    state,
    status,
    abandoned: abandoned || undefined,
    search,
    lane,
    where: fields as Record<string, unknown> | undefined,
  };
};

const lastEventColumn: TableColumn<ListedActor> = {
  title: 'LAST EVENT',
  text: ({ atMs }) => (atMs === undefined ? '-' : dateTimeText(atMs)),
  dropPriority: 1,
};

const jobColumns = (nowMs: number): readonly TableColumn<ListedActor>[] => [
  { title: 'KEY', text: ({ key }) => plain(key), minWidth: 16 },
  {
    title: 'STATE',
    text: ({ work }) => plain(work?.[0]?.state ?? '-'),
    colour: ({ work }) => workColour(work?.[0]?.state),
  },
  lastEventColumn,
  { title: 'DETAILS', text: ({ work = [] }) => workSummary(work, nowMs), minWidth: 30 },
];

const actorColumns = (nowMs: number): readonly TableColumn<ListedActor>[] => [
  { title: 'KEY', text: ({ key }) => plain(key), minWidth: 16 },
  { title: 'STATE', text: ({ value }) => (value === null ? '' : plain(stateText(value))) || '-', minWidth: 12 },
  {
    title: 'STATUS',
    text: ({ status = '-', abandoned }) => (abandoned ? `${status}, abandoned work` : status),
    colour: ({ status, abandoned }) => (status === 'unreadable' || abandoned ? 'yellow' : undefined),
  },
  lastEventColumn,
  { title: 'WORK', text: ({ work = [] }) => workSummary(work, nowMs), minWidth: 20 },
];
