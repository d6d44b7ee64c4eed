/**
 * Merges messages and state changes so that causes come before their effects. Election messages have no timestamp, and
 * the browser may handle them late, but it receives them in order. Each was therefore sent before the next row, and it
 * takes the time of the state change that sent it.
 */
import type { ConversationRow, MessageRow, SilenceRow, StateChange } from './rows.ts';

/** The largest error of a node's clock for which its state changes are still matched with messages. */
const clockErrorMsMax = 250;
/** A time difference that orders two rows without showing in their timestamps. */
const momentMs = 0.01;

type ByMessage = Readonly<Partial<Record<MessageRow['type'], string>>>;
/** The state that sends each message on entry, and the event that the message causes in its receiver. */
const sendingStates: ByMessage = { election: 'electing', coordinator: 'leading' };
const causedEvents: ByMessage = {
  election: 'candidacy.received',
  answer: 'candidacy.answered',
  coordinator: 'leader.seen',
};

/** A state change whose time may still be corrected. */
interface TimedChange extends Omit<StateChange, 'atMs'> {
  atMs: number;
  isMatched: boolean;
}

/**
 * @param rows the rows other than state changes, in order of arrival
 * @param stateChanges the state changes, timed by the browser's clock
 */
export const inCausalOrder = (
  rows: readonly ConversationRow[],
  stateChanges: readonly StateChange[],
): readonly ConversationRow[] => {
  const changes = stateChanges.map((change) => ({ ...change, isMatched: false })).sort(byTime);
  const timedRows: ConversationRow[] = [];
  let latestMs = Number.POSITIVE_INFINITY;
  let announcementMs = Number.POSITIVE_INFINITY;
  for (const row of rows.toReversed()) {
    const boundMs = Math.min(row.atMs, latestMs);
    const atMs = row.kind === 'message' ? timeMessage(row, boundMs, changes) : boundMs;
    if (row.kind === 'message' && row.type === 'coordinator') announcementMs = atMs;
    const timedRow = row.kind === 'silence' ? endSilenceBy({ ...row, atMs }, announcementMs) : { ...row, atMs };
    if (timedRow === undefined) continue;
    timedRows.push(timedRow);
    // A receiver's and a sender's state change must fit between two messages.
    latestMs = atMs - 3 * momentMs;
  }
  const stateRows = changes.map(({ isMatched: _, ...change }): ConversationRow => ({ ...change, kind: 'state' }));
  return [...timedRows, ...stateRows].sort(byTime);
};

const byTime = (a: { readonly atMs: number }, b: { readonly atMs: number }): number => a.atMs - b.atMs;

/** Returns undefined if the announcement came so soon that there was no silence. */
const endSilenceBy = (silence: SilenceRow, announcementMs: number): SilenceRow | undefined => {
  if (silence.untilMs === undefined) return silence;
  const untilMs = Math.min(silence.untilMs, announcementMs);
  return untilMs > silence.overdueMs ? { ...silence, untilMs } : undefined;
};

/** Returns when a message was sent, and moves the state changes that sent and received it to either side of it. */
const timeMessage = (message: MessageRow, latestMs: number, changes: readonly TimedChange[]): number => {
  const { type, from, to, earliestMs, isRepeat } = message;
  if (isRepeat) return latestMs;
  const isSince = ({ atMs }: TimedChange, sinceMs: number): boolean =>
    atMs >= sinceMs - clockErrorMsMax && atMs <= latestMs + clockErrorMsMax;
  const sender = changes.findLast(
    (change) =>
      change.node === from && change.state === sendingStates[type] && !change.isMatched && isSince(change, earliestMs),
  );
  const receivers = changes.filter(
    (change) =>
      change.cause === causedEvents[type] &&
      (change.peer ?? from) === from &&
      (to?.includes(change.node) ?? change.node !== from) &&
      isSince(change, sender?.atMs ?? earliestMs),
  );
  const witnesses = sender === undefined ? receivers : [sender];
  const atMs = Math.min(latestMs, ...witnesses.map((change) => Math.max(earliestMs, change.atMs)));
  if (sender !== undefined) {
    sender.isMatched = true;
    moveBefore(sender, atMs - momentMs, changes);
  }
  for (const receiver of receivers) moveAfter(receiver, atMs + momentMs, changes);
  return atMs;
};

// A node's other state changes move too, so that they stay in order.

const moveBefore = (change: TimedChange, atMs: number, changes: readonly TimedChange[]): void => {
  for (const other of changes.slice(0, changes.indexOf(change) + 1))
    if (other.node === change.node) other.atMs = Math.min(other.atMs, atMs);
};

const moveAfter = (change: TimedChange, atMs: number, changes: readonly TimedChange[]): void => {
  for (const other of changes.slice(changes.indexOf(change)))
    if (other.node === change.node) other.atMs = Math.max(other.atMs, atMs);
};
