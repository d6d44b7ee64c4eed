/** Which pushed memberships `host` accepts. */
import { expect, test, vi } from 'vitest';
import { followMembership } from '../../../cluster/host/membershipChanges.ts';
import { signAdminProof } from '../../../protocol/membership/sign.ts';
import { laterProof, successor } from '../../support/cluster/heldMembership.ts';
import { envelopeOf, nowMs, proofFields, stranger, systemKey, verify } from '../../support/cluster/membership.ts';
import { testWorld } from '../../support/runtime/runtime.ts';
import { temporaryDirectory } from '../../support/temporary.ts';

const adminProof = laterProof();
const first = verify(envelopeOf({}, adminProof));
const current = verify(successor(first, {}, { adminProof }));

test.each([
  ['follows the current one', { taken: true }, successor(current, {}, { adminProof })],
  ['follows an earlier one', { code: 'MEMBERSHIP_FORKED' }, successor(first, {}, { adminProof, atMs: nowMs + 1_000 })],
  ['is from a former administrator', { code: 'ADMIN_PROOF_REVOKED' }, successor(current)],
  [
    'relies on another system key',
    { code: expect.stringMatching(/^ADMIN_PROOF_/) },
    successor(current, {}, { adminProof: signAdminProof({ ...proofFields, generation: 1 }, stranger) }),
  ],
])('only a valid successor takes effect: a membership that %s', async (_, reply, envelope) => {
  const { world, ask } = testWorld('host');
  const loadedCluster = {
    dir: temporaryDirectory(),
    snapshot: current,
    config: { systemKey, cluster: 'lab' } as never,
  };
  const onChange = vi.fn();
  followMembership({ loadedCluster, bus: world.bus, log: world.log, clock: { now: () => nowMs }, onChange });
  expect(await ask('membership.push', { envelope, by: 'ada' })).toMatchObject(reply);
  expect(onChange).toHaveBeenCalledTimes('taken' in reply ? 1 : 0);
});
