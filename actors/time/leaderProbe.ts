/**
 * Looks for evidence that a leader whose heartbeat is overdue is gone, so that failover need not wait for timeouts. The
 * evidence is that the leader has restarted, or that NATS has no subscriber for it ("no responders"). A hung leader or a
 * silent network partition leaves no evidence, and the timeouts apply.
 *
 * NATS reports a closed connection or route in the same way as a crash. Its report therefore counts only if this
 * validator's own connection is stable, and if the other members can be reached and have no message from the leader
 * either. If the leader returns without having restarted, the link is unstable, and such reports are ignored until it
 * has been stable for a long time. Trade-off: the first short disconnection of a leader can cause one election that
 * the timeouts would have avoided.
 */
import { type LeaderGoneEvent, type ProbeParams, stablePeriodFactor } from '../../machines/election.ts';
import { pollUntil } from '../../timing/waiting.ts';
import { membersFact } from '../facts.ts';
import { lastConnectedAtMs } from '../membership/duplicateNodes.ts';
import type { NodeActorWorld } from '../world.ts';
import { askElection, pollElections, pollLeaderAndTerms } from './electionPolls.ts';

/** For how many election timeouts an absent leader is watched for its return. A longer outage is not a flap. */
const returnWindowTimeouts = 4;

export class LeaderProbe {
  readonly #world: NodeActorWorld;
  /** The absent leaders whose return is being awaited. */
  readonly #watchedLeaders = new Set<string>();
  #unstableUntilMs = Number.NEGATIVE_INFINITY;

  constructor(world: NodeActorWorld) {
    this.#world = world;
  }

  /** Returns the event for the statechart if the leader is gone. */
  async run({ name, term, leaderSeenAtMs }: ProbeParams): Promise<LeaderGoneEvent | undefined> {
    const world = this.#world;
    const outcome = await askElection(world, name);
    // A process that has never known a leader (`hadHead`) cannot be the one that was leading.
    const hasRestarted = typeof outcome === 'object' && !outcome.hadHead;
    if (!hasRestarted && !(outcome === 'absent' && this.#trustsAbsenceOf(name, leaderSeenAtMs))) return undefined;
    const poll = await pollLeaderAndTerms(world, term, world.config.parameters.heartbeatIntervalMs);
    const { validators = [], devices = [] } = world.facts.get(membersFact) ?? {};
    const hasThirdNode = validators.length + devices.length > 2;
    if (poll.isLeaderAlive || (poll.isIsolated && hasThirdNode)) return undefined;
    return { type: 'leader.gone', leaderSeenAtMs, term: poll.term, absentPeers: [name, ...poll.absentPeers] };
  }

  #trustsAbsenceOf(name: string, leaderSeenAtMs: number): boolean {
    const nowMs = this.#world.clock.elapsed();
    // After a server restart, the leader may merely be slower to reconnect than this validator.
    const hasReconnected = lastConnectedAtMs(this.#world) >= leaderSeenAtMs;
    if (hasReconnected || this.#watchedLeaders.has(name)) return false;
    void this.#watchReturn(name, nowMs);
    return nowMs >= this.#unstableUntilMs;
  }

  /** Finds out whether the absence was a false alarm. */
  async #watchReturn(name: string, absentAtMs: number): Promise<void> {
    const { clock, config } = this.#world;
    const { electionTimeoutMs, heartbeatIntervalMs, holdDownMs } = config.parameters;
    this.#watchedLeaders.add(name);
    const polling = { intervalMs: heartbeatIntervalMs, timeoutMs: returnWindowTimeouts * electionTimeoutMs };
    const reply = await pollUntil(clock, async () => (await pollElections(this.#world, [name]))[0], polling);
    this.#watchedLeaders.delete(name);
    if (reply === undefined) return;
    // A supervisor may have started the new process between the last heartbeat and the probe.
    const restartedUptimeMsMax = clock.elapsed() - absentAtMs + 2 * heartbeatIntervalMs;
    if (reply.uptimeMs > restartedUptimeMsMax)
      this.#unstableUntilMs = clock.elapsed() + stablePeriodFactor * holdDownMs;
  }
}
