/**
 * Keeps the validators informed about a device's condition, so that neither the leader nor `status` has to poll it
 * (report by exception). A device includes its condition in every ping reply. When the condition changes, the device
 * requests a ping by listing itself as missing in a heartbeat. Released versions reject a heartbeat with a new field,
 * but understand this request.
 */
import type { HealthCheck } from '../../protocol/health.ts';
import { slowRoundTripMs } from '../../protocol/intervals.ts';
import type { DeviceCondition } from '../../protocol/membership/verbs.ts';
import { problemsOf } from '../../protocol/supervisor/problems.ts';
import type { TreeNode } from '../../protocol/supervisor/verbs.ts';
import { epochAt } from '../../protocol/time/epochs.ts';
import { memo } from '../../runtime/world/memory.ts';
import { clockFact, clusterNow, epochTiming } from '../facts.ts';
import type { NodeActorWorld } from '../world.ts';
import { peerTable } from './peerTable.ts';

interface HealthSource {
  readonly checks: () => readonly HealthCheck[];
  readonly tree: () => TreeNode;
}

/** The node's health checks and supervision tree, which an actor cannot otherwise read. */
export const healthSource = memo('presence.health', (): HealthSource | undefined => undefined);

const optionalCheckNames: ReadonlySet<string> = new Set(['application', 'radio']);
/** Smaller differences between system clocks are not worth a report. */
export const clockOffsetToleranceMs = 2_000;
/** A request for a ping is repeated in this many heartbeats at most, because a validator may be unable to send one. */
const requestsMax = 3;

const isPassing = ({ ready, reason, status = 'ok', warning }: HealthCheck): boolean =>
  ready && status === 'ok' && reason === undefined && warning === undefined;

const readCondition = (world: NodeActorWorld): DeviceCondition => {
  const source = healthSource.of(world);
  const checks = source?.checks() ?? [];
  const clock = world.facts.get(clockFact);
  const nowMs = clusterNow(world);
  const followsLeader = clock?.synchronized === true && clock.epoch <= epochAt(nowMs, epochTiming(world)) + 1;
  return {
    followsLeader,
    isHealthy: followsLeader && checks.every(isPassing) && problemsOf(source ? [source.tree()] : []).length === 0,
    components: [...optionalCheckNames].filter((name) => checks.some((check) => check.name === name)),
    offsetMs: Math.round(nowMs - world.clock.now()),
    roundTripMs: Math.ceil(clock?.rttMs ?? 0),
    version: checks.find((check) => check.version)?.version,
  };
};

const differs = (a: DeviceCondition, b: DeviceCondition): boolean =>
  a.followsLeader !== b.followsLeader ||
  a.isHealthy !== b.isHealthy ||
  Math.abs(a.offsetMs - b.offsetMs) > clockOffsetToleranceMs ||
  Math.abs(a.roundTripMs - b.roundTripMs) > slowRoundTripMs / 2;

class ConditionReporter {
  #announced: DeviceCondition | undefined;
  /** The members that have pinged this device since the last change. */
  readonly #informedNames = new Set<string>();
  #requestsLeft = 0;

  /** Returns true if a change is waiting for its first heartbeat. */
  hasNews(world: NodeActorWorld): boolean {
    this.#update(world);
    return this.#requestsLeft === requestsMax;
  }

  /** Makes the next heartbeats request a ping from every validator. */
  requestPings(): void {
    this.#informedNames.clear();
    this.#requestsLeft = requestsMax;
  }

  /** Returns whether the heartbeat that is being sent should request a ping. */
  takeRequest(world: NodeActorWorld): boolean {
    const isFirst = this.#requestsLeft === requestsMax;
    const validators = peerTable.of(world).connected();
    if (!isFirst && validators.every((name) => this.#informedNames.has(name))) return false;
    return this.#requestsLeft-- > 0;
  }

  reportTo(world: NodeActorWorld, name: string): DeviceCondition {
    const condition = this.#update(world);
    this.#informedNames.add(name);
    return condition;
  }

  #update(world: NodeActorWorld): DeviceCondition {
    const condition = readCondition(world);
    if (this.#announced === undefined || differs(this.#announced, condition)) {
      if (this.#announced !== undefined) this.requestPings();
      this.#announced = condition;
    }
    return condition;
  }
}

export const conditionReporter = memo('presence.condition', () => new ConditionReporter());
