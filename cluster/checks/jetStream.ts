/** The health checks that `host/servers/jetStreamServers.ts` reports while JetStream lacks a server or its data. */
import { serverName } from '../../bus/nats/serverConfig.ts';
import type { HealthCheck } from '../../protocol/health.ts';
import type { Peers } from '../../storage/jetstream/peers.ts';
import { initialValidatorNames } from '../files/servers/serverFile.ts';
import type { planPeerChanges } from '../host/servers/jetStreamPlan.ts';
import { checkResultBuilders } from './monitor.ts';

const { problem } = checkResultBuilders('jetstream');

export const replacementCheck = (validator: string): HealthCheck =>
  problem('warning', `JetStream is taking in the new server of ${validator}`, {
    advice: 'wait two minutes; if this persists, upgrade both validators, and set this one up again on an empty disk',
    command: ['replace', validator],
  });

export const missingValidatorCheck = (validator: string, symptom: string): HealthCheck =>
  problem('failed', `JetStream ${symptom} without the removed ${validator}`, {
    advice: `run ${validator} from its old directory until it has handed over its data; if that directory is lost, add it again and start it on an empty disk`,
    command: ['membership', 'add', validator, '--role', 'validator'],
  });

/** Explains why two servers have no leader. Returns no check if a validator is merely down, which others report. */
export const pairWithoutQuorumCheck = (
  { areValidatorsResponding, validators, replacementServers }: ReturnType<typeof planPeerChanges>,
  { answering }: Peers,
  cluster: string,
): HealthCheck | undefined => {
  if (!areValidatorsResponding) return undefined;
  const removedValidator = initialValidatorNames(2).find((name) => !validators.has(name));
  if (removedValidator !== undefined) return missingValidatorCheck(removedValidator, 'has no quorum');
  // The validator with the highest rank was replaced last.
  const latest = replacementServers.at(-1);
  const isReplacing = latest !== undefined && answering.has(serverName(cluster, latest.server));
  return isReplacing ? replacementCheck(latest.validator) : undefined;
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
