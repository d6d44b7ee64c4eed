/** Validly signed but wrong data, for the states that only a misbehaving validator can cause. */
import { clusterNow, lastSentBeaconFact } from '../../../../actors/facts.ts';
import { blockHash } from '../../../../protocol/ledger/block.ts';
import { type Certificate, decodeProven, encodeProven, votedBytes } from '../../../../protocol/ledger/certificate.ts';
import type { Beacon } from '../../../../protocol/messages.ts';
import { nkeySigner } from '../../../../protocol/nkeys.ts';
import { signMessage } from '../../../../protocol/wire.ts';
import type { EndFault } from '../../../../simulation/network.ts';
import { follower, leader, type Stage } from './stage.ts';

/** Broadcasts the leader's next beacon with a configuration that does not match its digest. */
export const sendCorruptConfig = ({ cluster }: Stage): void => {
  const world = cluster.world(leader);
  const last = world.facts.get(lastSentBeaconFact) as Beacon;
  const featureConfig = { ...last.featureConfig, configId: new Uint8Array(16) };
  const next = { ...last, featureConfig, beaconSeq: last.beaconSeq + 1, timestampMs: Math.floor(clusterNow(world)) };
  cluster.inject(leader, 'beacon.beacon', signMessage(next, 'sim', world.identity.sign));
};

/** Restarts the leader with a proof of another block at its last height, signed by both validators. */
export const forgeConflictingTip = ({ cluster, watch }: Stage): EndFault => {
  const restartWith = (proven: Uint8Array): void => {
    cluster.store(leader).put('ledger.proven', proven);
    cluster.crash(leader);
    watch.start(leader);
  };
  const original = cluster.store(leader).get('ledger.proven') as Uint8Array;
  const tip = decodeProven(original);
  const header = { ...tip.header, timeMs: tip.header.timeMs + 1 };
  const certify = (phase: Certificate['phase']): Certificate => {
    const ballot = { ...tip.proof.prepared, phase, block: blockHash(header) };
    const signers = [leader, follower].map((node) => nkeySigner(cluster.member(node).member.seed));
    return { ...ballot, signatures: signers.map(({ sign }) => sign(votedBytes('sim', ballot))) };
  };
  restartWith(
    encodeProven({ header, proof: { kind: 'double', prepared: certify('prepare'), committed: certify('commit') } }),
  );
  return () => restartWith(original);
};
