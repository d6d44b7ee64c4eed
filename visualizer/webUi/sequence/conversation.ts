/**
 * Turns a cluster's election messages and beacons into the rows of a sequence diagram. Routine messages are folded as they
 * arrive, so the rows of a failover are kept however long the cluster is quiet afterwards.
 *
 * All times are Unix ms on the browser's clock. Heartbeats and beacons are timed by their own timestamps, and election
 * messages by `causalOrder.ts`.
 */
import type { UnsignedMessage } from '../../../protocol/messages.ts';
import { inCausalOrder } from './causalOrder.ts';
import { ClusterClock, NodeClocks } from './clocks.ts';
import type { ConversationRow, MessageRow, RoutineName, RoutineRow, SilenceRow, StateChange } from './rows.ts';

export interface ObservedMessage {
  /** When the browser handled the message, which may be long after it was sent. */
  readonly atMs: number;
  readonly from: string;
  /** The receiver, or undefined for a broadcast. */
  readonly to: string | undefined;
  readonly message: UnsignedMessage;
}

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

export class Conversation {
  readonly nodeClocks = new NodeClocks();
  readonly #clusterClock = new ClusterClock();
  /** The rows other than state changes, in order of arrival. */
  #rows: ConversationRow[] = [];
  /** The state changes by key, timed by the clocks of their nodes. */
  readonly #changes = new Map<string, StateChange>();
  #lastTimestampedMs: number | undefined;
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
    const changes = [...this.#changes.values()].map((change) => ({
      ...change,
      atMs: change.atMs - this.nodeClocks.aheadMsOf(change.node),
    }));
    const rows = inCausalOrder(this.#rows, changes);
    return rows.filter((row, i) => row.kind !== 'routine' || isWorthARow(row, rows[i + 1]));
  }

  receive(handled: ObservedMessage): void {
    const { from, message } = handled;
    const hasTimestamp = message.type === 'heartbeat' || message.type === 'beacon';
    const atMs = hasTimestamp ? this.#clusterClock.sentMsOf(message.timestampMs, handled.atMs) : handled.atMs;
    const observed = { ...handled, atMs };
    if (hasTimestamp) this.#lastTimestampedMs = atMs;
    if (hasTimestamp && atMs <= (this.#silence?.overdueMs ?? 0)) this.#withdrawSilence();
    this.advanceTo(atMs);
    switch (message.type) {
      case 'heartbeat':
        this.#trackHeartbeat({ ...message, from, atMs });
        this.#fold(atMs, from, message);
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
        this.#show(observed, 'announcement', `leader in term ${message.term}`);
        this.#announcedTerm = message.term;
        break;
      case 'beacon':
        if (message.term === this.#announcedTerm && message.term > this.#lastBeaconTerm)
          this.#show(observed, 'first beacon', `epoch ${message.epoch}`);
        else this.#fold(atMs, from, message);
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
      overdueMs: last.atMs + silentIntervals * intervalMs,
    };
    this.#rows.splice(this.#rows.findLastIndex((row) => row.atMs <= atMs) + 1, 0, this.#silence);
  }

  /** Marks the start or an interruption of the recording. Heartbeats that are missed during it are not a silence. */
  addNote(atMs: number, text: string): void {
    this.#endSilence(atMs);
    this.#lastHeartbeat = undefined;
    this.#append({ kind: 'note', key: this.#newKey(), atMs, text });
  }

  /** Adds a state change, whose time is on its node's clock. */
  addStateChange(change: StateChange): void {
    this.#changes.set(change.key, change);
    const [oldestKey = ''] = this.#changes.keys();
    if (this.#changes.size > rowsMax) this.#changes.delete(oldestKey);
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
    if (gapMs <= silentIntervals * this.#heartbeatIntervalMs) this.#withdrawSilence();
    this.#endSilence(heartbeat.atMs);
  }

  /** Removes the open silence, because it was the browser that fell behind and not the leader. */
  #withdrawSilence(): void {
    if (this.#silence !== undefined) this.#rows = this.#rows.filter((row) => row !== this.#silence);
    this.#silence = undefined;
  }

  #endSilence(untilMs: number): void {
    if (this.#silence !== undefined) this.#replace(this.#silence, { ...this.#silence, untilMs });
    this.#silence = undefined;
  }

  #show({ atMs, from, to, message }: ObservedMessage, label: string, detail: string): void {
    const { type } = message;
    // A candidate sends its election message to each higher-priority validator, which is drawn as one arrow.
    const last = this.#rows.findLast((row): row is MessageRow => row.kind === 'message' && row.from === from);
    const isSameTerm = last?.type === 'election' && type === last.type && detail === last.detail;
    if (isSameTerm && to !== undefined && !last.to?.includes(to))
      this.#replace(last, { ...last, to: [...(last.to ?? []), to] });
    else
      this.#append({
        kind: 'message',
        key: this.#newKey(),
        atMs,
        type,
        from,
        to: to === undefined ? undefined : [to],
        term: 'term' in message ? message.term : 0,
        label,
        detail,
        earliestMs: this.#lastTimestampedMs ?? this.#rows[0]?.atMs ?? 0,
        isRepeat: message.type === 'coordinator' && message.term === this.#announcedTerm,
      });
  }

  #fold(atMs: number, from: string, { type: name, term }: { readonly type: RoutineName; readonly term: number }): void {
    // During a network partition, two leaders can each have an open row.
    const openRows = this.#rows.slice(this.#rows.findLastIndex(({ kind }) => kind !== 'routine') + 1) as RoutineRow[];
    const row = openRows.findLast((candidate) => candidate.from === from && candidate.term === term);
    if (row === undefined)
      this.#append({ kind: 'routine', key: this.#newKey(), atMs, untilMs: atMs, from, term, counts: { [name]: 1 } });
    else this.#replace(row, { ...row, untilMs: atMs, counts: { ...row.counts, [name]: (row.counts[name] ?? 0) + 1 } });
  }

  #append(row: ConversationRow): void {
    this.#rows.push(row);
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
