/** Tests that departing servers are drained wherever their replacement replicas go, and however those catch up. */
import { expect, test } from 'vitest';
import { moveReplicas } from '../../../storage/jetstream/moveReplicas.ts';
import { peerIdOf } from '../../../storage/jetstream/peers.ts';

const names = ['old-1', 'old-2', 'new-1', 'new-2'];
const departingServers = new Map(['old-1', 'old-2'].map((name) => [peerIdOf(name), { name }]));

test('one of two departing servers becomes empty, even if each replica moves to the other', async () => {
  const placement = new Map([
    ['orders', 'old-1'],
    ['invoices', 'old-2'],
  ]);
  const request = async (subject: string, body: string) => {
    placement.set(subject.split('.').at(-1)!, JSON.parse(body).peer === 'old-1' ? 'old-2' : 'old-1');
    return { json: () => ({}) };
  };
  const replicasOn = (server: string) => {
    const ids = [server, 'new-1', 'new-2'].map(peerIdOf);
    return { ids: new Set(ids), lastSeqByPeer: new Map(ids.map((id) => [id, 1])) };
  };
  const step = (attempt: number) => {
    const streams = new Map([...placement].map(([stream, server]) => [stream, replicasOn(server)]));
    const peers = {
      answering: new Set(names),
      disabled: new Set<string>(),
      ids: new Set(names.map(peerIdOf)),
      streams,
    };
    return moveReplicas({ request, options: {} } as never, departingServers, peers as never, peers as never, attempt);
  };
  await step(0);
  expect(await step(1)).toEqual(new Set([peerIdOf('old-2')]));
  expect([...placement.values()]).toEqual(['old-2', 'old-2']);
});

/** Runs five attempts on one stream. `seqsAt` returns the last sequence number on each of its servers. */
const runAttempts = async (seqsAt: (attempt: number) => Record<string, number>, reply = {}) => {
  const requests: string[] = [];
  const request = async (subject: string, body: string) => {
    requests.push(`${subject} ${body}`.trim());
    return { json: () => reply };
  };
  const peersAt = (attempt: number) => {
    const lastSeqByPeer = new Map(Object.entries(seqsAt(attempt)).map(([name, seq]) => [peerIdOf(name), seq]));
    const streams = new Map([['orders', { ids: new Set(lastSeqByPeer.keys()), lastSeqByPeer }]]);
    lastSeqByPeer.delete(peerIdOf('offline'));
    return {
      answering: new Set(names),
      disabled: new Set<string>(),
      ids: new Set([...names, 'offline'].map(peerIdOf)),
      streams,
    } as never;
  };
  const connection = { request, options: {} } as never;
  let neededIds: ReadonlySet<string> = new Set();
  for (let attempt = 0; attempt < 5; attempt++)
    neededIds = await moveReplicas(connection, departingServers, peersAt(attempt + 1), peersAt(attempt), attempt);
  return { requests, neededIds };
};
const replacement = '$JS.API.STREAM.PEER.REMOVE.orders {"peer":"new-1"}';
const stepDown = '$JS.API.STREAM.LEADER.STEPDOWN.orders';

test('a replica of a large stream is not replaced while it is catching up', async () => {
  const { requests } = await runAttempts((attempt) => ({ 'old-1': 1_000, 'new-1': attempt * 10 }));
  expect(requests).toEqual([]);
});

test('a replica that stays empty is replaced, and the stream then elects a new leader', async () => {
  const { requests } = await runAttempts(() => ({ 'old-1': 1_000, 'new-1': 0 }));
  expect(requests).toEqual([replacement, stepDown]);
});

test('the leader does not step down while an empty replica could succeed it', async () => {
  const twoEmpty = await runAttempts(() => ({ 'old-1': 1_000, 'new-1': 0, 'new-2': 0 }));
  expect(twoEmpty.requests).toEqual([replacement]);
  const refused = await runAttempts(() => ({ 'old-1': 1_000, 'new-1': 0 }), { error: { description: 'no leader' } });
  expect(refused.requests).toEqual([replacement]);
});

test('departing servers stay until the last new replica has started to catch up', async () => {
  const { requests, neededIds } = await runAttempts(() => ({ 'new-2': 1_000, 'new-1': 0 }));
  expect(neededIds).toEqual(new Set(departingServers.keys()));
  expect(requests).toEqual([replacement, stepDown]);
});

test('a complete replica stays while another replica is unreachable, because that one may be empty', async () => {
  const { requests } = await runAttempts(() => ({ 'old-1': 1_000, 'new-1': 1_000, offline: 0 }));
  expect(requests).toEqual([]);
});
