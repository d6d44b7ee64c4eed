/**
 * A node's table of peer statuses: when each member last responded, and its state. The states are `here` (up), `busy`
 * (up, but its event loop lags), `hung` (connected, but not replying), `gone` (disconnected) and `unknown`. A
 * validator tracks all other nodes, and a device tracks only the validators.
 */
import type { DeviceCondition, PeerState, PeerStatusReport } from '../../protocol/membership/verbs.ts';
import { memo } from '../../runtime/world/memory.ts';
import type { Store, StoreValue } from '../../storage/store.ts';

/** Interval between ping rounds. A round sends nothing unless a ping is due. */
export const pingIntervalMs = 2_000;
/** A member whose event loop lags by more than this is busy. The `loop_busy` log event uses the same threshold. */
const busyLagThresholdMs = 200;
/** A member is considered hung after this many consecutive unanswered pings. A single ping may simply be lost. */
const missedPingsMax = 2;
/** The shortest of this many round trips is reported, so that a moment of load does not look like a slow link. */
const roundTripSamplesMax = 5;
const peerTableKey = 'presence.seen';

/** Simultaneous readings of this node's two clocks. */
export interface ClockReadings {
  /** Wall clock in Unix ms. */
  readonly nowMs: number;
  readonly elapsedMs: number;
}

export interface PeerStatus {
  state: PeerState;
  sinceMs: number;
  /** Wall-clock time of the member's last response, for reports. */
  heardMs: number | null;
  /** Monotonic time of the member's last response. Until it responds, this is the time at which tracking began. */
  lastResponseAtMs: number;
  /** Sequence number of the member's last heartbeat. */
  heartbeatSeq: number;
  missedPings: number;
  /** Whether something suggests that the member's state or condition has changed since its last ping was sent. */
  needsPing: boolean;
  /** Monotonic time at which the last ping was sent. */
  pingedAtMs: number;
  roundTripsMs: readonly number[];
  condition: DeviceCondition | undefined;
  /** The member's state before it became `unknown`. */
  lastKnown: { readonly state: PeerState; readonly sinceMs: number } | undefined;
}

const connectedStates: ReadonlySet<PeerState> = new Set(['here', 'busy']);

class PeerTable {
  readonly #peers = new Map<string, PeerStatus>();
  /** The highest sequence number that this node may have used in a heartbeat. */
  #heartbeatSeq = 0;
  #eventLoopLagMs = 0;
  /** Incremented whenever the state of a member changes. */
  version = 0;

  /** Adds new members as unknown, and removes those that have left the membership. */
  trackMembers(names: readonly string[], clocks: ClockReadings): void {
    const members = new Set(names);
    for (const name of this.#peers.keys()) if (!members.has(name)) this.#peers.delete(name);
    for (const name of names) if (!this.#peers.has(name)) this.#peers.set(name, unknownPeer(clocks));
    this.version++;
  }

  get names(): readonly string[] {
    return [...this.#peers.keys()];
  }

  /** Records that this node's own event loop lagged by the given time. */
  recordLag(lagMs: number): void {
    this.#eventLoopLagMs = Math.max(this.#eventLoopLagMs, Math.round(lagMs));
  }

  /** This node's maximum event loop lag since the last call to `takeMaxLagMs`. */
  get lateMs(): number {
    return this.#eventLoopLagMs;
  }

  takeMaxLagMs(): number {
    const lateMs = this.#eventLoopLagMs;
    this.#eventLoopLagMs = 0;
    return lateMs;
  }

  /**
   * Returns the next heartbeat's sequence number. It follows the clock, so that it also increases across restarts. It
   * returns with a clock that was more than `toleranceMs` ahead, because no peer has accepted that clock's heartbeats.
   */
  nextSequenceNumber(clusterMs: number, toleranceMs: number): number {
    const lastSeq = this.#heartbeatSeq > clusterMs + toleranceMs ? 0 : this.#heartbeatSeq;
    this.#heartbeatSeq = Math.max(lastSeq + 1, Math.floor(clusterMs));
    return this.#heartbeatSeq;
  }

  /** Returns the sequence number of a member's last heartbeat, or 0 before the first. */
  lastSequenceNumber(name: string): number {
    return this.#peers.get(name)?.heartbeatSeq ?? 0;
  }

  /** Records a heartbeat or a ping reply from a member. */
  recordResponse(name: string, lateMs: number, clocks: ClockReadings, heartbeatSeq?: number): void {
    const peer = this.#peers.get(name);
    if (peer === undefined) return;
    peer.heardMs = clocks.nowMs;
    peer.lastResponseAtMs = clocks.elapsedMs;
    // A heartbeat does not say what has changed while the member was unreachable.
    if (heartbeatSeq !== undefined && (peer.missedPings > 0 || !connectedStates.has(peer.state))) peer.needsPing = true;
    peer.missedPings = 0;
    if (heartbeatSeq !== undefined) peer.heartbeatSeq = heartbeatSeq;
    this.#setState(peer, lateMs > busyLagThresholdMs ? 'busy' : 'here', clocks);
  }

  get(name: string): Readonly<PeerStatus> | undefined {
    return this.#peers.get(name);
  }

  /** Returns the round-trip time to a connected member, once there is more than one sample. */
  roundTripMs(name: string): number | undefined {
    const samples = this.#peers.get(name)?.roundTripsMs ?? [];
    return samples.length > 1 && this.isConnected(name) ? Math.min(...samples) : undefined;
  }

  /** Makes a ping due, and distrusts the member's last condition until it replies. */
  requestPing(name: string): void {
    const peer = this.#peers.get(name);
    if (peer === undefined) return;
    peer.needsPing = true;
    peer.condition = undefined;
  }

  recordPingSent(name: string, { elapsedMs }: ClockReadings): void {
    const peer = this.#peers.get(name);
    if (peer === undefined) return;
    peer.needsPing = false;
    peer.pingedAtMs = elapsedMs;
  }

  recordPingReply(name: string, condition: DeviceCondition | undefined, { elapsedMs }: ClockReadings): void {
    const peer = this.#peers.get(name);
    if (peer === undefined) return;
    const roundTripMs = Math.round(elapsedMs - peer.pingedAtMs);
    // A device is pinged so rarely that its own measurement is a better second sample than an earlier ping.
    const otherSamples = condition === undefined ? peer.roundTripsMs : [condition.roundTripMs || roundTripMs];
    peer.roundTripsMs = [...otherSamples, roundTripMs].slice(-roundTripSamplesMax);
    if (!peer.needsPing) peer.condition = condition;
  }

  requestAllPings(): void {
    for (const name of this.#peers.keys()) this.requestPing(name);
  }

  /**
   * Records a ping timeout. A member that has been silent for `silenceTimeoutMs` is marked as gone even if a server
   * still lists it, because that server must have missed the disconnect.
   */
  recordTimeout(name: string, clocks: ClockReadings, silenceTimeoutMs: number): void {
    const peer = this.#peers.get(name);
    if (peer === undefined) return;
    peer.condition = undefined;
    if (++peer.missedPings < missedPingsMax) return;
    this.#setState(peer, clocks.elapsedMs - peer.lastResponseAtMs > silenceTimeoutMs ? 'gone' : 'hung', clocks);
  }

  /** Records that the bus has no connection under this name. */
  markGone(name: string, clocks: ClockReadings): void {
    const peer = this.#peers.get(name);
    if (peer !== undefined) this.#setState(peer, 'gone', clocks);
  }

  /** Marks all members as unknown, because this node has lost its own connection. */
  markAllUnknown(clocks: ClockReadings): void {
    for (const peer of this.#peers.values()) this.#setState(peer, 'unknown', clocks);
  }

  isConnected(name: string): boolean {
    const state = this.#peers.get(name)?.state;
    return state !== undefined && connectedStates.has(state);
  }

  /** Returns the members that are not gone but have been silent for too long. */
  silentMembers(silenceMsMax: number, { elapsedMs }: ClockReadings): readonly string[] {
    return this.#namesWhere(
      ({ state, lastResponseAtMs }) => state !== 'gone' && elapsedMs - lastResponseAtMs > silenceMsMax,
    );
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
      .map(([name, { state, sinceMs, heardMs, condition }]) => ({
        name,
        state,
        sinceMs,
        heardMs,
        roundTripMs: this.roundTripMs(name),
        condition,
      }))
      .sort((a, b) => (a.name < b.name ? -1 : 1));
  }

  /** Changes a member's state. If it returns to the state it had before `unknown`, the original start time is kept. */
  #setState(peer: PeerStatus, state: PeerState, { nowMs }: ClockReadings): void {
    if (peer.state === state) return;
    const { lastKnown } = peer;
    if (state === 'unknown') peer.lastKnown = { state: peer.state, sinceMs: peer.sinceMs };
    peer.sinceMs = peer.state === 'unknown' && lastKnown?.state === state ? lastKnown.sinceMs : nowMs;
    peer.state = state;
    if (!connectedStates.has(state)) peer.condition = undefined;
    this.version++;
  }

  /**
   * Persists the table as one small entry.
   * @param heartbeatSeqMargin added to the sequence number, to cover the heartbeats that are sent before the next save
   * @throws StoreError
   */
  save(store: Pick<Store, 'put'>, heartbeatSeqMargin: number): void {
    const members = Object.fromEntries(
      [...this.#peers].map(([name, peer]) => {
        const { state, sinceMs } = (peer.state === 'unknown' && peer.lastKnown) || peer;
        return [
          name,
          [state, Math.round(sinceMs), peer.heardMs === null ? null : Math.round(peer.heardMs), peer.heartbeatSeq],
        ];
      }),
    );
    store.put(peerTableKey, { count: this.#heartbeatSeq + heartbeatSeqMargin, members });
  }

  /** Loads the table saved by an earlier process. A corrupt entry is treated as missing. */
  load(store: Pick<Store, 'get'>, clocks: ClockReadings): void {
    const { count: heartbeatSeq, members } = asRecord(store.get(peerTableKey));
    if (typeof heartbeatSeq === 'number') this.#heartbeatSeq = heartbeatSeq;
    for (const [name, value] of Object.entries(asRecord(members))) {
      const [state, sinceMs, heardMs, lastHeartbeatSeq] = Array.isArray(value) ? value : [];
      if (typeof sinceMs !== 'number' || typeof lastHeartbeatSeq !== 'number') continue;
      const lastKnown = { state: state as PeerState, sinceMs };
      this.#peers.set(name, {
        ...unknownPeer(clocks),
        heartbeatSeq: lastHeartbeatSeq,
        heardMs: typeof heardMs === 'number' ? heardMs : null,
        lastKnown,
      });
    }
  }
}

const asRecord = (value: StoreValue | undefined): Readonly<Record<string, StoreValue>> =>
  typeof value === 'object' && value !== null && !Array.isArray(value) && !(value instanceof Uint8Array)
    ? (value as Readonly<Record<string, StoreValue>>)
    : {};

const unknownPeer = ({ nowMs, elapsedMs }: ClockReadings): PeerStatus => ({
  state: 'unknown',
  sinceMs: nowMs,
  heardMs: null,
  lastResponseAtMs: elapsedMs,
  heartbeatSeq: 0,
  missedPings: 0,
  needsPing: false,
  pingedAtMs: Number.NEGATIVE_INFINITY,
  roundTripsMs: [],
  condition: undefined,
  lastKnown: undefined,
});

/** The node's peer table, which outlives the presence actor. */
export const peerTable = memo(
  'presence.sightings',
  ({ clock, store }: { readonly clock: { now(): number; elapsed(): number }; readonly store: Store }) => {
    const table = new PeerTable();
    table.load(store, { nowMs: clock.now(), elapsedMs: clock.elapsed() });
    return table;
  },
);
