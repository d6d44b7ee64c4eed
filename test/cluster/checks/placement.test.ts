/** Tests what `status` promises and what the membership commands refuse for an observed placement. */
import { expect, it } from 'vitest';
import { describePlacement } from '../../../cluster/checks/placement.ts';
import { readReports } from '../../../cluster/membership/reports.ts';
import { toleranceOf, unknownTolerance } from '../../../cluster/status/tolerance.ts';
import { findLosses } from '../../../protocol/membership/dataLoss.ts';
import { validatorSetId } from '../../../protocol/membership/servers.ts';
import { validatorNamesOf } from '../../../protocol/membership/types.ts';
import { membershipOf, observe, type Scene } from '../../support/servers/observations.ts';

const passing = (name: string, fields = {}) => ({ name, ready: true, reporter: 'validator-1', ...fields });

const checksIn = (scene: Scene, ownUrl = 'tls://v1.example.com:4222') => [
  passing('jetstream', { placement: describePlacement(observe(scene), membershipOf(scene), { type: 'done' }, ownUrl) }),
  passing('signing', { threshold: 2 }),
  passing('ledger'),
  passing('deliveries'),
];

const inputFor = (scene: Scene, ownUrl?: string) => {
  const responding = validatorNamesOf(membershipOf(scene));
  return { validatorCount: responding.length, responding, checks: checksIn(scene, ownUrl) };
};

const pair = { members: '1 2', peers: '1 2', stream: '1 2' };
const three = { members: '1 2 3', peers: '1 2 3', stream: '1 2 3' };
const spares = { members: '1 4 5', peers: '1 1-spare-6 1-spare-7', stream: '1 1-spare-6 1-spare-7' };

it.each<[string, Scene, number, number]>([
  ['a pair', pair, 0, 2],
  ['three replicas on five machines', { ...three, members: '1 2 3 4 5', peers: '1 2 3 4 5' }, 1, 3],
  ['a replica that is catching up', { ...three, lagging: '3' }, 0, 2],
  ['a single replica', { ...three, stream: '2' }, 0, 1],
  ['three replicas on one disk', spares, 0, 1],
])('the tolerance of storage follows the placement: %s', (_, scene, storage, copies) => {
  expect(toleranceOf(inputFor(scene))).toMatchObject({ failures: { storage }, copies });
});

it('each service has its own quorum, and a validator that has failed since the report does not count', () => {
  expect(toleranceOf(inputFor(three)).failures).toEqual({ time: 2, tokens: 1, ledger: 0, storage: 1, deliveries: 1 });
  const { failures } = toleranceOf({ ...inputFor(three), responding: ['validator-1', 'validator-2'] });
  expect(failures).toEqual({ time: 1, tokens: 0, ledger: 0, storage: 0, deliveries: 0 });
});

it('validators on one machine survive no failure, and nothing is promised without a report', () => {
  expect(Object.values(toleranceOf(inputFor(three, 'nats://127.0.0.1:4222')).failures)).toEqual([0, 0, 0, 0, 0]);
  expect(toleranceOf({ ...inputFor(three), checks: [passing('ledger')] })).toEqual(unknownTolerance);
});

const refusedActions = (scene: Scene, checks = checksIn(scene), configuredNames = ['validator-1']): string => {
  const current = membershipOf(scene);
  const configuredServers = configuredNames.map((name) => ({ name, url: '' }));
  const reports = readReports(checks, validatorSetId(current));
  const observation = { configuredServers, localNames: [], isLoopback: false, ...reports };
  const departing = current.members.filter(({ name }) => name === 'validator-1');
  const next = { ...current, members: current.members.filter((member) => !departing.includes(member)) };
  const isRefused = (draining: string[]): boolean =>
    findLosses({ current, next, departing, draining }, observation).some(({ remedy }) => remedy !== undefined);
  return [isRefused(['validator-1']) && 'remove', isRefused([]) && 'revoke replace'].filter(Boolean).join(' ');
};

it.each<[string, Scene, string]>([
  ['its partner has a copy', pair, ''],
  ['it has failed, and its partner has a copy', { ...pair, running: '2' }, ''],
  ['another member with a copy is only down', { ...three, running: '2' }, ''],
  ['it can still hand over its only copy', { ...pair, stream: '1' }, 'revoke replace'],
  ['the second copy is incomplete', { ...pair, lagging: '2' }, 'revoke replace'],
  ['no other server has joined', spares, 'remove revoke replace'],
  ['it is the last of a lost majority', { ...three, members: '1 2 3-4', running: '2' }, 'remove revoke replace'],
])('a validator may leave unless it has the only copy: %s', (_, scene, refused) => {
  expect(refusedActions(scene)).toBe(refused);
});

it.each<[string, object | undefined, string]>([
  ['serves secrets', { detail: 'any text' }, 'remove revoke replace'],
  ['is down', undefined, 'remove revoke replace'],
  ['is starting', { status: 'unknown', detail: 'starting' }, 'remove revoke replace'],
  ['is drained', { status: 'warning', reason: 'drained' }, 'remove revoke replace'],
  ['stores nothing', {}, ''],
])('with a shared server, the first validator %s', (_, fields, refused) => {
  const checks = [
    passing('deliveries', { reporter: 'validator-2' }),
    ...(fields ? [passing('deliveries', fields)] : []),
  ];
  expect(refusedActions(pair, checks, [])).toBe(refused);
});

it('without any report, nothing shows that an added validator has a copy', () => {
  expect(refusedActions(pair, [])).toBe('remove revoke replace');
  expect(refusedActions(pair, [], ['validator-1', 'validator-2'])).toBe('');
});
