/** A node's table of peer statuses: when each member last responded, and whether it is up, busy, hung or gone. */
import type { PeerState, PeerStatusReport } from '../../protocol/membership/verbs.ts';
import { memo } from '../../runtime/world/memory.ts';
import type { Store, StoreValue } from '../../storage/store.ts';

/** A member whose event loop lags by more than this is busy. The `loop_busy` log event uses the same threshold. */
const busyLagMs = 200;
/** A member is considered hung after this many consecutive unanswered pings. A single ping may simply be lost. */
const unansweredMax = 2;
const peerTableKey = 'presence.seen';

/** Simultaneous readings of this node's two clocks. */
export interface ClockReadings {
  /** Wall clock in Unix ms. */
  readonly nowMs: number;
  readonly elapsedMs: number;
}

interface PeerStatus {
  state: PeerState;
  sinceMs: number;
  heardMs: number | null;
  /** Monotonic time of the member's last response. Until it responds, this is the time at which tracking began. */
  heardAtMs: number;
  /** Sequence number of the member's last heartbeat. */
  count: number;
  unanswered: number;
  /** The member's state before it became `unknown`. */
  before: { readonly state: PeerState; readonly sinceMs: number } | undefined;
}

const connectedStates: ReadonlySet<PeerState> = new Set(['here', 'busy']);

export class PeerTable {
  readonly #peers = new Map<string, PeerStatus>();
  /** The highest sequence number that this node may have used in a heartbeat. */
  #heartbeatSeq = 0;
  #eventLoopLagMs = 0;
  /** Incremented whenever the state of a member changes. */
  version = 0;

  /** Adds new members as unknown, and removes those that have left the membership. */
  trackMembers(names: readonly string[], at: ClockReadings): void {
    const members = new Set(names);
    for (const name of this.#peers.keys()) if (!members.has(name)) this.#peers.delete(name);
    for (const name of names) if (!this.#peers.has(name)) this.#peers.set(name, unknownPeer(at));
    this.version++;
  }

  get names(): readonly string[] {
    return [...this.#peers.keys()];
  }

  /** Records that this node's own event loop lagged by the given time. */
  recordLag(byMs: number): void {
    this.#eventLoopLagMs = Math.max(this.#eventLoopLagMs, Math.round(byMs));
  }

  /** This node's maximum event loop lag since the last call to `takeLateMs`. */
  get lateMs(): number {
    return this.#eventLoopLagMs;
  }

  takeLateMs(): number {
    const lateMs = this.#eventLoopLagMs;
    this.#eventLoopLagMs = 0;
    return lateMs;
  }

  /** Returns the next heartbeat's sequence number. It follows the clock, so that it also increases across restarts. */
  nextCount(clusterMs: number): number {
    this.#heartbeatSeq = Math.max(this.#heartbeatSeq + 1, Math.floor(clusterMs));
    return this.#heartbeatSeq;
  }

  /** Returns the sequence number of a member's last heartbeat, or 0 before the first. */
  countOf(name: string): number {
    return this.#peers.get(name)?.count ?? 0;
  }

  /** Records a heartbeat or a ping reply from a member. */
  recordResponse(name: string, lateMs: number, at: ClockReadings, count?: number): void {
    const peer = this.#peers.get(name);
    if (peer === undefined) return;
    peer.heardMs = at.nowMs;
    peer.heardAtMs = at.elapsedMs;
    peer.unanswered = 0;
    if (count !== undefined) peer.count = count;
    this.#setState(peer, lateMs > busyLagMs ? 'busy' : 'here', at);
  }

  /**
   * Records a ping timeout. A member that has been silent for `goneMs` is marked as gone even if a server still lists
   * it, because that server must have missed the disconnect.
   */
  recordTimeout(name: string, at: ClockReadings, goneMs: number): void {
    const peer = this.#peers.get(name);
    if (peer === undefined || ++peer.unanswered < unansweredMax) return;
    this.#setState(peer, at.elapsedMs - peer.heardAtMs > goneMs ? 'gone' : 'hung', at);
  }

  /** Records that the bus has no connection under this name. */
  markGone(name: string, at: ClockReadings): void {
    const peer = this.#peers.get(name);
    if (peer !== undefined) this.#setState(peer, 'gone', at);
  }

  /** Marks all members as unknown, because this node has lost its own connection. */
  markAllUnknown(at: ClockReadings): void {
    for (const peer of this.#peers.values()) this.#setState(peer, 'unknown', at);
  }

  isConnected(name: string): boolean {
    const state = this.#peers.get(name)?.state;
    return state !== undefined && connectedStates.has(state);
  }

  /** Returns the members whose state is unknown, that missed a ping, or that have been silent for too long. */
  suspects(silenceMsMax: number, { elapsedMs }: ClockReadings): readonly string[] {
    return this.#namesWhere(
      ({ state, unanswered, heardAtMs }) =>
        state === 'unknown' || (state !== 'gone' && (unanswered > 0 || elapsedMs - heardAtMs > silenceMsMax)),
    );
  }

  /** Returns the members that are not gone but have been silent for too long. */
  silentMembers(silenceMsMax: number, { elapsedMs }: ClockReadings): readonly string[] {
    return this.#namesWhere(({ state, heardAtMs }) => state !== 'gone' && elapsedMs - heardAtMs > silenceMsMax);
  }

  #namesWhere(predicate: (peer: PeerStatus) => boolean): readonly string[] {
    const names: string[] = [];
    for (const [name, peer] of this.#peers) if (predicate(peer)) names.push(name);
    return names;
  }

  connected(): readonly string[] {
    return this.#namesWhere(({ state }) => connectedStates.has(state)).toSorted();
  }

  list(): PeerStatusReport[] {
    return [...this.#peers]
      .map(([name, { state, sinceMs, heardMs }]) => ({ name, state, sinceMs, heardMs }))
      .sort((a, b) => (a.name < b.name ? -1 : 1));
  }

  /** Changes a member's state. If it returns to the state it had before `unknown`, the original start time is kept. */
  #setState(peer: PeerStatus, state: PeerState, { nowMs }: ClockReadings): void {
    if (peer.state === state) return;
    const { before } = peer;
    if (state === 'unknown') peer.before = { state: peer.state, sinceMs: peer.sinceMs };
    peer.sinceMs = peer.state === 'unknown' && before?.state === state ? before.sinceMs : nowMs;
    peer.state = state;
    this.version++;
  }

  /**
   * Persists the table as one small entry.
   * @throws StoreError
   */
  save(store: Pick<Store, 'put'>, marginMs: number): void {
    const members = Object.fromEntries(
      [...this.#peers].map(([name, peer]) => {
        const { state, sinceMs } = (peer.state === 'unknown' && peer.before) || peer;
        return [
          name,
          [state, Math.round(sinceMs), peer.heardMs === null ? null : Math.round(peer.heardMs), peer.count],
        ];
      }),
    );
    store.put(peerTableKey, { count: this.#heartbeatSeq + marginMs, members });
  }

  /** Loads the table saved by an earlier process. A corrupt entry is treated as missing. */
  load(store: Pick<Store, 'get'>, at: ClockReadings): void {
    const { count, members } = recordOf(store.get(peerTableKey));
    if (typeof count === 'number') this.#heartbeatSeq = count;
    for (const [name, value] of Object.entries(recordOf(members))) {
      const [state, sinceMs, heardMs, last] = Array.isArray(value) ? value : [];
      if (typeof sinceMs !== 'number' || typeof last !== 'number') continue;
      const before = { state: state as PeerState, sinceMs };
      this.#peers.set(name, {
        ...unknownPeer(at),
        count: last,
        heardMs: typeof heardMs === 'number' ? heardMs : null,
        before,
      });
    }
  }
}

const recordOf = (value: StoreValue | undefined): Readonly<Record<string, StoreValue>> =>
  typeof value === 'object' && value !== null && !Array.isArray(value) && !(value instanceof Uint8Array)
    ? (value as Readonly<Record<string, StoreValue>>)
    : {};

const unknownPeer = ({ nowMs, elapsedMs }: ClockReadings): PeerStatus => ({
  state: 'unknown',
  sinceMs: nowMs,
  heardMs: null,
  heardAtMs: elapsedMs,
  count: 0,
  unanswered: 0,
  before: undefined,
});

/** The node's peer table, which outlives the presence actor. */
export const peerTable = memo(
  'presence.sightings',
  ({ clock, store }: { readonly clock: { now(): number; elapsed(): number }; readonly store: Store }) => {
    const all = new PeerTable();
    all.load(store, { nowMs: clock.now(), elapsedMs: clock.elapsed() });
    return all;
  },
);
