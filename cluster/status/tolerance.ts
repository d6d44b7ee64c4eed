/**
 * Computes how many further machine failures each service survives, from the reported placement and the validators
 * that respond. It assumes the worst order of failures. The functions are pure, so they also run in the browser.
 */
import { type HealthCheck, serviceNames, type Tolerance } from '../../protocol/health.ts';
import { majorityOf } from '../../protocol/membership/servers.ts';

/** A block needs the votes of more than two thirds of the validators. */
export const ledgerQuorum = (validators: number): number => Math.floor((2 * validators) / 3) + 1;

interface ToleranceInput {
  readonly validatorCount: number;
  /** The validators that respond. */
  readonly responding: readonly string[];
  readonly checks: readonly HealthCheck[];
}

const sameForAll = (count: number | null): Tolerance['failures'] => ({
  time: count,
  tokens: count,
  ledger: count,
  storage: count,
  deliveries: count,
});

export const unknownTolerance: Tolerance = { failures: sameForAll(null), copies: null };

/** @param machines the machine of each vote */
const countSurvivedFailures = (machines: readonly string[], quorum: number): number => {
  const votesPerMachine = [...new Set(machines)].map((machine) => machines.filter((other) => other === machine).length);
  let remainingVotes = machines.length;
  let failures = 0;
  for (const votes of votesPerMachine.sort((a, b) => b - a)) {
    remainingVotes -= votes;
    if (remainingVotes >= quorum) failures++;
  }
  return failures;
};

export const toleranceOf = ({ checks, responding, validatorCount }: ToleranceInput): Tolerance => {
  if (checks.some(({ sharesServer }) => sharesServer)) return { failures: sameForAll(0), copies: 1 };
  const placements = checks.flatMap(({ placement }) => placement ?? []);
  const [placement] = placements;
  if (placement === undefined || placements.some(({ validatorSet }) => validatorSet !== placement.validatorSet))
    return unknownTolerance;
  const hosts = new Map(placement.hosts.map(({ host, validator }) => [validator, host]));
  const machinesOf = (validators: readonly string[]): readonly string[] =>
    validators.filter((name) => responding.includes(name)).map((name) => hosts.get(name) ?? name);
  const groups = placements.flatMap((report) => report.groups);
  // Every service needs a nats-server.
  const time = countSurvivedFailures(machinesOf([...hosts.keys()]), 1);
  const withQuorum = (quorum: number): number => Math.min(time, countSurvivedFailures(machinesOf(responding), quorum));
  const storage = Math.min(
    ...groups.map(({ holders, replicas }) => countSurvivedFailures(machinesOf(holders), majorityOf(replicas))),
  );
  /** A service that reports a problem gets no promise. */
  const ifWorking = (checkName: string, failures: number | null): number | null => {
    const reports = checks.filter(({ name }) => name === checkName);
    if (failures === 0 || reports.some(({ reason }) => reason !== undefined)) return 0;
    return reports.length === 0 || reports.some(({ status }) => status === 'unknown') ? null : failures;
  };
  const threshold = checks.find((check) => check.threshold !== undefined)?.threshold;
  return {
    failures: {
      time,
      tokens: ifWorking('signing', threshold === undefined ? null : withQuorum(threshold)),
      ledger: ifWorking('ledger', withQuorum(ledgerQuorum(validatorCount))),
      storage: ifWorking('jetstream', storage),
      deliveries: ifWorking('deliveries', ifWorking('jetstream', storage)),
    },
    copies: Math.min(...groups.map(({ holders }) => new Set(machinesOf(holders)).size)),
  };
};

export const failuresText = ({ failures }: Tolerance): string =>
  `machine failures: ${serviceNames.map((name) => `${name} ${failures[name] ?? 'unknown'}`).join(', ')}`;

export const copiesText = ({ copies }: Tolerance): string => {
  if (copies === null) return 'unknown: no validator has reported where the data is';
  if (copies === 0) return 'some stored data is on no validator that responds';
  return copies === 1
    ? 'some stored data is on only one running machine'
    : `all stored data is on ${copies} machines or more`;
};
