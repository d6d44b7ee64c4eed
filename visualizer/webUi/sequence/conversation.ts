/**
 * Turns a cluster's election messages and beacons into the rows of a sequence diagram. Routine messages are folded as they
 * arrive, so the rows of a failover are kept however long the cluster is quiet afterwards.
 *
 * All times are Unix ms on the browser's clock. A message's time is that of its arrival in the browser.
 */
import type { UnsignedMessage } from '../../../protocol/messages.ts';

export interface ObservedMessage {
  readonly atMs: number;
  readonly from: string;
  /** The receiver, or undefined for a broadcast. */
  readonly to: string | undefined;
  readonly message: UnsignedMessage;
}

/** A node's change of state, from its flight recorder. */
export interface StateChange {
  /** Identifies the change, because the recorder is read repeatedly. */
  readonly key: string;
  readonly atMs: number;
  readonly node: string;
  readonly state: string;
  readonly cause: string;
  /** The node whose message caused the change, if the event names one. */
  readonly peer: string | undefined;
}

interface RowBase {
  readonly key: string;
  readonly atMs: number;
}
export interface MessageRow extends RowBase {
  readonly kind: 'message';
  readonly type: UnsignedMessage['type'];
  readonly from: string;
  /** The receivers, or undefined for a broadcast. */
  readonly to: readonly string[] | undefined;
  readonly label: string;
  readonly detail: string;
}
type RoutineName = 'heartbeat' | 'beacon';
/** The routine messages of one leader, between two other rows. */
export interface RoutineRow extends RowBase {
  readonly kind: 'routine';
  readonly from: string;
  readonly untilMs: number;
  readonly counts: Readonly<Partial<Record<RoutineName, number>>>;
}
interface SilenceRow extends RowBase {
  readonly kind: 'silence';
  readonly node: string;
  /** The time of the last heartbeat, and of the next sign of a leader if there has been one. */
  readonly sinceMs: number;
  readonly untilMs: number | undefined;
}
export type ConversationRow =
  | MessageRow
  | RoutineRow
  | SilenceRow
  | (StateChange & { readonly kind: 'state' })
  | (RowBase & { readonly kind: 'note'; readonly text: string });

interface LastHeartbeat {
  readonly from: string;
  readonly term: number;
  readonly seq: number;
  /** The leader's own timestamp. */
  readonly timestampMs: number;
  readonly atMs: number;
}

const rowsMax = 2_000;
/** The leader counts as silent after this many heartbeat intervals. Every preset's election timeout is longer. */
const silentIntervals = 2;
const recentGapsMax = 5;
/** Between other rows, fewer routine messages than this are not worth a row. */
const routineCountMin = 4;
/** The largest error between a node's clock and a message's arrival time that is corrected to keep cause before effect. */
const causalityWindowMs = 250;

/** A time difference that orders two rows without showing in their timestamps. */
const momentMs = 0.01;
type MessageByState = Readonly<Record<string, UnsignedMessage['type']>>;
/** The message that moves a validator into an election state, and the one that it sends on entering a state. */
const messageBefore: MessageByState = { following: 'coordinator', waiting: 'answer' };
const messageOnEntry: MessageByState = { electing: 'election', leading: 'coordinator' };

export class Conversation {
  #rows: ConversationRow[] = [];
  #nextKey = 0;
  #lastHeartbeat: LastHeartbeat | undefined;
  /** The latest intervals between consecutive heartbeats, by the leader's own timestamps. */
  #recentGapsMs: readonly number[] = [];
  #silence: SilenceRow | undefined;
  #announcedTerm = 0;
  #lastBeaconTerm = 0;

  /** The rows, oldest first. */
  get rows(): readonly ConversationRow[] {
    const isWorthARow = ({ counts }: RoutineRow, next: ConversationRow | undefined): boolean =>
      next === undefined ||
      next.kind === 'silence' ||
      Object.values(counts).reduce((sum, count) => sum + count, 0) >= routineCountMin;
    return this.#rows.filter((row, i) => row.kind !== 'routine' || isWorthARow(row, this.#rows[i + 1]));
  }

  receive(observed: ObservedMessage): void {
    const { atMs, from, message } = observed;
    this.advanceTo(atMs);
    switch (message.type) {
      case 'heartbeat':
        this.#trackHeartbeat({ ...message, from, atMs });
        this.#fold(atMs, from, 'heartbeat');
        break;
      case 'election':
        this.#show(observed, 'election', `term ${message.term}`);
        break;
      case 'answer':
        this.#show(observed, 'answer', 'higher priority');
        break;
      case 'coordinator':
        this.#endSilence(atMs);
        this.#lastHeartbeat = undefined;
        this.#announcedTerm = message.term;
        this.#show(observed, 'announcement', `leader in term ${message.term}`);
        break;
      case 'beacon':
        if (message.term === this.#announcedTerm && message.term > this.#lastBeaconTerm)
          this.#show(observed, 'first beacon', `epoch ${message.epoch}`);
        else this.#fold(atMs, from, 'beacon');
        this.#lastBeaconTerm = Math.max(this.#lastBeaconTerm, message.term);
    }
  }

  /** Adds a silence if the leader's heartbeat is overdue at this time. */
  advanceTo(nowMs: number): void {
    const last = this.#lastHeartbeat;
    const intervalMs = this.#heartbeatIntervalMs;
    if (last === undefined || this.#silence !== undefined || nowMs - last.atMs <= silentIntervals * intervalMs) return;
    // A beacon may have followed the last heartbeat, and its row must stay above the silence.
    const atMs = Math.max(last.atMs + intervalMs, this.#rows.findLast(({ kind }) => kind === 'routine')?.atMs ?? 0);
    this.#silence = {
      kind: 'silence',
      key: this.#newKey(),
      atMs,
      node: last.from,
      sinceMs: last.atMs,
      untilMs: undefined,
    };
    this.#insert(this.#silence);
  }

  /** Marks the start or an interruption of the recording. Heartbeats that are missed during it are not a silence. */
  addNote(atMs: number, text: string): void {
    this.#endSilence(atMs);
    this.#lastHeartbeat = undefined;
    this.#insert({ kind: 'note', key: this.#newKey(), atMs, text });
  }

  /** Adds a state change, after the message that caused it or else before the messages that it caused. */
  addStateChange(change: StateChange): void {
    const { key, node, peer } = change;
    if (this.#rows.some((row) => row.key === key)) return;
    const nearbyMessages = this.#rows.filter(
      (row): row is MessageRow => row.kind === 'message' && Math.abs(row.atMs - change.atMs) < causalityWindowMs,
    );
    const cause = nearbyMessages.findLast(({ from, type }) => from === peer && type === messageBefore[change.state]);
    const effect = nearbyMessages.find(({ from, type }) => from === node && type === messageOnEntry[change.state]);
    // A node's own changes stay in order, even if an earlier one was moved.
    const previous = this.#rows.findLast(
      (row) => row.kind === 'state' && row.node === node && row.atMs < change.atMs + causalityWindowMs,
    );
    const earliestMs = Math.max(change.atMs, cause?.atMs ?? 0, previous?.atMs ?? 0);
    this.#insert({
      ...change,
      kind: 'state',
      atMs: Math.min(earliestMs, (effect?.atMs ?? Number.POSITIVE_INFINITY) - momentMs),
    });
  }

  /** The median of the recent gaps, which a single stall does not distort. */
  get #heartbeatIntervalMs(): number {
    const gapsMs = this.#recentGapsMs.toSorted((a, b) => a - b);
    return gapsMs[gapsMs.length >> 1] ?? Number.POSITIVE_INFINITY;
  }

  #trackHeartbeat(heartbeat: LastHeartbeat): void {
    const last = this.#lastHeartbeat;
    this.#lastHeartbeat = heartbeat;
    const isNext = last?.from === heartbeat.from && last.term === heartbeat.term && last.seq + 1 === heartbeat.seq;
    const gapMs = isNext ? heartbeat.timestampMs - last.timestampMs : Number.NaN;
    if (gapMs > 0) this.#recentGapsMs = [...this.#recentGapsMs, gapMs].slice(-recentGapsMax);
    if (this.#silence !== undefined && gapMs <= silentIntervals * this.#heartbeatIntervalMs) {
      // The leader was punctual, so it was the browser that fell behind.
      this.#rows = this.#rows.filter((row) => row !== this.#silence);
    }
    this.#endSilence(heartbeat.atMs);
  }

  #endSilence(untilMs: number): void {
    if (this.#silence !== undefined) this.#replace(this.#silence, { ...this.#silence, untilMs });
    this.#silence = undefined;
  }

  #show({ atMs, from, to, message: { type } }: ObservedMessage, label: string, detail: string): void {
    // A candidate sends its election message to each higher-priority validator, which is drawn as one arrow.
    const last = this.#rows.findLast((row): row is MessageRow => row.kind === 'message' && row.from === from);
    const isSameSend =
      last?.type === 'election' && type === last.type && detail === last.detail && atMs - last.atMs < causalityWindowMs;
    if (isSameSend && to !== undefined) this.#replace(last, { ...last, to: [...(last.to ?? []), to] });
    else
      this.#insert({
        kind: 'message',
        key: this.#newKey(),
        atMs,
        type,
        from,
        to: to === undefined ? undefined : [to],
        label,
        detail,
      });
  }

  #fold(atMs: number, from: string, name: RoutineName): void {
    // During a network partition, two leaders can each have an open row.
    const openRows = this.#rows.slice(this.#rows.findLastIndex(({ kind }) => kind !== 'routine') + 1) as RoutineRow[];
    const row = openRows.findLast((candidate) => candidate.from === from);
    if (row === undefined)
      this.#insert({ kind: 'routine', key: this.#newKey(), atMs, untilMs: atMs, from, counts: { [name]: 1 } });
    else this.#replace(row, { ...row, untilMs: atMs, counts: { ...row.counts, [name]: (row.counts[name] ?? 0) + 1 } });
  }

  #insert(row: ConversationRow): void {
    this.#rows.splice(this.#rows.findLastIndex(({ atMs }) => atMs <= row.atMs) + 1, 0, row);
    if (this.#rows.length > rowsMax) this.#rows.shift();
  }

  #replace(row: ConversationRow, next: ConversationRow): void {
    const index = this.#rows.lastIndexOf(row);
    if (index >= 0) this.#rows[index] = next;
  }

  #newKey(): string {
    return String(this.#nextKey++);
  }
}
