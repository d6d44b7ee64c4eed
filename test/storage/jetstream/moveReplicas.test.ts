/** Tests that departing servers are drained wherever JetStream places the replacement replicas. */
import { expect, test } from 'vitest';
import { moveReplicas, peerIdOf } from '../../../storage/jetstream/peers.ts';

const names = ['old-1', 'old-2', 'new-1', 'new-2'];
const departingServers = new Map(['old-1', 'old-2'].map((name) => [peerIdOf(name), { name }]));

test('one of two departing servers becomes empty, even if each replica moves to the other', async () => {
  const placement = new Map([
    ['orders', 'old-1'],
    ['invoices', 'old-2'],
  ]);
  const request = async (subject: string, body: string) => {
    placement.set(subject.split('.').at(-1)!, JSON.parse(body).peer === 'old-1' ? 'old-2' : 'old-1');
  };
  const replicasOn = (server: string) => {
    const ids = [server, 'new-1'].map(peerIdOf);
    return { ids: new Set(ids), lastSeqByPeer: new Map(ids.map((id) => [id, 1])) };
  };
  const step = (attempt: number) => {
    const streams = new Map([...placement].map(([stream, server]) => [stream, replicasOn(server)]));
    const peers = { answering: new Set(names), ids: new Set(names.map(peerIdOf)), streams };
    return moveReplicas({ request, options: {} } as never, departingServers, peers, peers, 3, attempt);
  };
  await step(0);
  expect(await step(1)).toEqual(new Set([peerIdOf('old-2')]));
  expect([...placement.values()]).toEqual(['old-2', 'old-2']);
});
