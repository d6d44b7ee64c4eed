/** The health checks that `host/servers/jetStreamServers.ts` reports: what storage is waiting for, and what to do. */
import { evacuationVersionMin } from '../../bus/nats/versions.ts';
import type { HealthCheck } from '../../protocol/health.ts';
import type { PlacementStep } from '../host/servers/jetStreamPlan.ts';
import type { Observation } from '../host/servers/roster.ts';
import { formatNameList } from '../status/view.ts';
import { checkResultBuilders } from './monitor.ts';

const { ok, problem, unknown } = checkResultBuilders('jetstream');

export const pendingStorageCheck = unknown('looking for the replicas of the stored data');

export const stalledChangeCheck = (reason: string): HealthCheck =>
  problem('warning', `the replicas of the stored data cannot be checked or changed: ${reason}`, {
    advice: 'if this persists, check the free disk space of the validators, and their servers',
    command: ['servers'],
  });

const joiningCheck = (validator: string): HealthCheck =>
  problem('warning', `JetStream is taking in the new server of ${validator}`, {
    advice: 'wait two minutes; if this persists, set that validator up again on an empty disk',
    command: ['replace', validator],
  });

const missingValidatorCheck = (validator: string | undefined): HealthCheck =>
  problem('failed', `JetStream cannot continue without the removed ${validator ?? 'validator'}`, {
    advice: `run ${validator ?? 'it'} from its old directory until it has handed over its data; if that directory is lost or was revoked, add it again under the same name and start it on an empty disk`,
    ...(validator !== undefined && { command: ['membership', 'add', validator, '--role', 'validator'] }),
  });

const movingCheck = ({ leaving }: Observation): HealthCheck => {
  const names = leaving.map(({ isSpare, name, validator }) => (isSpare ? name : (validator ?? name)));
  const reason =
    names.length === 0
      ? 'some replicas of the stored data are incomplete'
      : `stored data is moving off the former server of ${formatNameList(names)}`;
  return problem('warning', reason, { advice: 'keep all validators running, including removed ones, and wait' });
};

const leaderlessCheck = ({ isLeaderless, leaving, members, peers }: Observation): HealthCheck => {
  const absentNames = members.flatMap(({ state, validator }) => (state === 'absent' ? validator : []));
  const newcomer = members.findLast(({ formerNames, state }) => state === 'waiting' && formerNames.length > 0);
  if (newcomer !== undefined && absentNames.length > 0)
    return problem('warning', `JetStream is waiting for the server of ${formatNameList(absentNames)}`, {
      advice:
        'start every validator, because a new server joins only a working JetStream or a complete set of new ones',
      command: ['servers'],
    });
  if (newcomer !== undefined) return joiningCheck(newcomer.validator);
  if (!isLeaderless && leaving.length === 0) return pendingStorageCheck;
  const advice = peers.canEvacuate
    ? 'wait for a minute; if this persists, check the servers'
    : `if a validator was removed or revoked, install nats-server ${evacuationVersionMin} or later, or add that validator again on an empty disk; otherwise check the servers`;
  return problem('failed', 'JetStream has no quorum', { advice, command: ['servers'] });
};

const settledCheck = ({ secondVoter }: Observation): HealthCheck =>
  secondVoter === undefined
    ? ok()
    : ok(`${secondVoter.name} must keep running, because a single nats-server needs ${evacuationVersionMin} or later`);

/** @param isConfirmed whether the step has been due for longer than a start or an election explains */
export const storageCheck = (step: PlacementStep, observation: Observation, isConfirmed: boolean): HealthCheck => {
  const { leaving, members } = observation;
  switch (step.type) {
    case 'done':
      return settledCheck(observation);
    case 'waitForValidators':
      // Other checks report the validator that is down.
      return leaving.length === 0 ? ok() : movingCheck(observation);
    case 'waitForLeader':
    case 'rescue':
      return leaderlessCheck(observation);
    case 'waitForMembership':
      return pendingStorageCheck;
    case 'waitForJoin':
      return isConfirmed || members.some(({ state }) => state === 'waiting')
        ? joiningCheck(step.validator)
        : pendingStorageCheck;
    case 'waitForRemoved':
      return missingValidatorCheck(step.server.validator);
    default:
      return isConfirmed || leaving.length > 0 ? movingCheck(observation) : pendingStorageCheck;
  }
};

export const lostDataCheck = (streamCount: number, nodeDirectory: string): HealthCheck =>
  problem(
    'failed',
    `durable actors are blocked by the loss of ${streamCount === 1 ? 'a stream' : `${streamCount} streams`}`,
    {
      advice:
        "restore a backup with isochron restore, or continue without the lost data; on that validator's machine, run",
      command: ['accept-loss', nodeDirectory],
    },
  );
