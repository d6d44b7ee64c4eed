/** The health checks that `host/servers/jetStreamServers.ts` reports while JetStream lacks a server or its data. */
import { serverName } from '../../bus/nats/serverConfig.ts';
import type { HealthCheck } from '../../protocol/health.ts';
import type { Peers } from '../../storage/jetstream/peers.ts';
import { initialValidatorNames } from '../files/servers/serverFile.ts';
import type { planPeerChanges } from '../host/servers/jetStreamPlan.ts';
import { checkResultBuilders } from './monitor.ts';

const { problem } = checkResultBuilders('jetstream');

export const replacementCheck = problem('warning', 'JetStream is taking in the server of a replaced validator', {
  advice: 'wait a minute; if this persists, check that both validators run this release, and see',
  command: ['servers'],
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
  const isReplacing = replacementServers.some(({ server }) => answering.has(serverName(cluster, server)));
  return isReplacing ? replacementCheck : undefined;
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
