/** A validator's report on the other nodes, from which a cluster view describes devices without querying them. */
import { askVerb, type RequestSender } from '../../bus/askVerb.ts';
import { unreportedVersion } from '../../protocol/health.ts';
import type { PeerStatusReport, PresenceStatus } from '../../protocol/membership/verbs.ts';
import type { NodeView, TimedEpoch } from './view.ts';

/** The first reply is used. Several validators are asked only because some may be hung. */
const observersMax = 4;

export class FleetReport {
  readonly #observer: string;
  readonly #listed: ReadonlyMap<string, PeerStatusReport>;
  readonly #omitted: PresenceStatus['omitted'];

  constructor(observer: string, { members, omitted }: PresenceStatus) {
    this.#observer = observer;
    this.#listed = new Map(members.map((member) => [member.name, member]));
    this.#omitted = omitted;
  }

  /** The report says nothing about the members of another version. */
  get membershipHash(): string | undefined {
    return this.#omitted?.membership;
  }

  roundTripMs(name: string): number | undefined {
    return this.isOnline(name) ? this.#listed.get(name)?.roundTripMs : undefined;
  }

  isOnline(name: string): boolean {
    const state = this.#listed.get(name)?.state;
    return state === undefined ? this.#omitted !== undefined : state === 'here' || state === 'busy';
  }

  isGone(name: string): boolean {
    return this.#listed.get(name)?.state === 'gone';
  }

  isHealthy(device: string): boolean {
    const status = this.#listed.get(device);
    return status === undefined ? this.#omitted !== undefined : status.condition?.isHealthy === true;
  }

  /** Describes a healthy device. It follows the leader, so it has the same epoch as the validators. */
  summarize(
    device: string,
    validators: readonly NodeView[],
    epoch: TimedEpoch,
  ): Pick<NodeView, 'aheadMs' | 'epoch' | 'passingChecks' | 'version'> {
    const condition = this.#listed.get(device)?.condition;
    const observer = validators.find(({ name }) => name === this.#observer);
    const differenceMs = condition && observer?.epoch ? observer.epoch.offsetMs - condition.offsetMs : 0;
    return {
      epoch,
      aheadMs: observer?.aheadMs === undefined ? undefined : observer.aheadMs + differenceMs,
      passingChecks: (condition ?? this.#omitted)?.components ?? [],
      // A validator of version 0.11 does not pass on the devices' versions.
      version: this.#omitted?.version && ((condition ?? this.#omitted).version ?? unreportedVersion),
    };
  }
}

/** Returns undefined if no validator replies. The devices are then queried themselves. */
export const fetchFleetReport = (
  bus: RequestSender,
  validators: readonly string[],
  timeoutMs: number,
): Promise<FleetReport | undefined> => {
  const fetchFrom = async (name: string): Promise<FleetReport> =>
    new FleetReport(name, await askVerb(bus, name, 'presence.status', { brief: true }, { timeoutMs }));
  return Promise.any(validators.slice(0, observersMax).map(fetchFrom)).catch(() => undefined);
};
