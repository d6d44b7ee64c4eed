/** What a replica's status says about the connections of its peers. */
// @module-tag slow
import { expect, it, onTestFinished } from 'vitest';
import { presenceOf } from '../../../replication/messages/summary.ts';
import { withCurrentPeers } from '../../../replication/replica/stateExchange.ts';
import { buildReplicaStatus } from '../../../replication/replica/status.ts';
import { minuteMs, SimulatedGroup } from '../../support/replication/simulatedGroup.ts';

it('an idle peer stays connected, and neither side claims that 35 seconds after a cut', async () => {
  const group = new SimulatedGroup({ seed: 1, strategy: 'lww', clockErrorMs: 0, rescanMinMs: minuteMs });
  onTestFinished(() => group.close());
  group.server.isReliable = true;
  for (let count = 0; count < 2; count++) await group.add();
  const { clock, replicas } = group;
  const presencesAfter = async (delayMs: number): Promise<readonly string[]> => {
    await clock.advance(delayMs);
    const contexts = await group.finish(Promise.all(replicas.map(({ context }) => withCurrentPeers(context!, clock))));
    return contexts.flatMap((context) => buildReplicaStatus(context, clock.now()).others.map(presenceOf));
  };
  for (let round = 0; round < 2; round++) {
    await clock.advance(minuteMs);
    for (let poll = 0; poll < 20; poll++) expect(await presencesAfter(7_000)).toEqual(['connected', 'connected']);
    replicas[1]!.isOnline = false;
    expect(await presencesAfter(35_000)).toEqual(['not seen', 'not seen']);
    expect(await presencesAfter(2 * minuteMs)).toEqual(['offline', 'not seen']);
    replicas[1]!.isOnline = true;
  }
});
