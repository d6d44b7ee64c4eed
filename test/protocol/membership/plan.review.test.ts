/** What the planner tells an administrator before anything is signed. */
import { expect, test } from 'vitest';
import { planLines } from '../../../cluster/membership/planText.ts';
import type { Edit } from '../../../protocol/membership/intent.ts';
import type { Reports } from '../../../protocol/membership/observation.ts';
import { planChange } from '../../../protocol/membership/plan.ts';
import { getMemberByName, withRevokedMember } from '../../../protocol/membership/successor.ts';
import { firstSnapshot } from '../../support/cluster/testNode.ts';

const configuredServers = [1, 2].map((n) => ({ name: `validator-${n}`, url: `nats://127.0.0.1:${n}` }));
const plan = (edit: Edit, reports: Reports = {}, current = firstSnapshot) =>
  planChange(
    current,
    { type: 'edit', edits: [edit] },
    { configuredServers, localNames: [], isLoopback: true, ...reports },
  );

test.each([
  ['2.15.0', [expect.stringContaining('leader failover')]],
  [null, []],
])('removing a device can cause a failover only on old servers (missing version: %s)', (missingVersion, lines) => {
  const storage = { soleHolders: [], working: [], connected: [], isWorking: true, isFromHost: false, missingVersion };
  expect(planLines(plan({ kind: 'remove', name: 'device-1' }, { storage }))).toEqual(lines);
});

test('a revoked member cannot be added again with the same keys', () => {
  const current = { ...firstSnapshot, ...withRevokedMember(firstSnapshot, 'device-1') };
  const member = getMemberByName(firstSnapshot, 'device-1');
  expect(() => plan({ kind: 'add', member }, {}, current)).toThrow('was revoked; generate new keys');
});
