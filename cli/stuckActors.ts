/** Counts the unreadable actors and the stored dead letters of running applications, for `isochron status`. */
import { askVerb } from '../bus/askVerb.ts';
import type { Connection } from '../cluster/actorRouting.ts';
import { commandText } from '../cluster/commandText.ts';
import { findDurableChildren } from '../cluster/status/storedLetters.ts';
import { errorText, IsochronError } from '../protocol/errors.ts';
import { listKeysAfterScan } from '../protocol/supervisor/keyListing.ts';
import type { TreeNode } from '../protocol/supervisor/verbs.ts';
import { type ProgressContext, reportScanOf } from './keyListing.ts';
import { formatCount } from './render/text.ts';

export interface StuckActors {
  /** The id of the keyed actor or singleton that was queried. Every process that hosts it reports the same counts. */
  readonly id: string;
  /** The number of actors whose stored state cannot be loaded, or null if the process cannot count them. */
  readonly unreadable: number | null;
  readonly deadLetters: number | null;
  /** Why a count is missing. */
  readonly error?: string;
  /** Whether a count is missing because acknowledged data has been lost. */
  readonly hasLostData?: true;
}

/** The timeout is long because a process may have to read its dead letters first. */
const letterRequestOptions = { timeoutMs: 15_000 };

const queryCounts = async (
  context: ProgressContext,
  { bus }: Pick<Connection, 'bus'>,
  { id, hasKeys }: TreeNode,
): Promise<StuckActors> => {
  const processName = id.slice(0, id.indexOf('/'));
  let deadLetters: number | null = null;
  try {
    deadLetters = (await askVerb(bus, processName, 'actor.letters', { id, limit: 1 }, letterRequestOptions)).total;
    if (!hasKeys) return { id, unreadable: 0, deadLetters };
    const { statuses } = await listKeysAfterScan(
      (request, options) => askVerb(bus, processName, 'actor.keys', request, options),
      { id, limit: 1, details: true },
      reportScanOf(context, id),
    );
    return { id, unreadable: statuses?.unreadable ?? null, deadLetters };
  } catch (error) {
    context.signal.throwIfAborted();
    const hasLostData = error instanceof IsochronError && error.code === 'STORAGE_LOST';
    return { id, unreadable: null, deadLetters, error: errorText(error), ...(hasLostData && { hasLostData }) };
  }
};

/**
 * Returns the counts for each keyed actor definition and singleton, querying only one of the processes that host it.
 */
export const countStuckActors = (
  context: ProgressContext,
  connection: Pick<Connection, 'bus'>,
  trees: readonly TreeNode[],
): Promise<readonly StuckActors[]> =>
  Promise.all(
    findDurableChildren(trees)
      .filter(({ status }) => status === 'running')
      .map((child) => queryCounts(context, connection, child)),
  );

export const unreadableText = ({ id, unreadable: unreadableCount }: StuckActors): readonly string[] => {
  const command = commandText(['ps', '--keyed', id, '--status', 'unreadable']);
  return unreadableCount
    ? [`${id}: ${formatCount(unreadableCount, 'unreadable actor')}; list them with: ${command}`]
    : [];
};

export const deadLettersText = ({ id, deadLetters, error, hasLostData }: StuckActors): readonly string[] => {
  const command = commandText(['dead-letters', id, '--kept']);
  return [
    ...(deadLetters ? [`${id}: ${formatCount(deadLetters, 'dead letter')}; list them with: ${command}`] : []),
    ...(error === undefined || hasLostData ? [] : [`${id}: its stuck actors could not be counted: ${error}`]),
  ];
};
