/** Who can sign the next membership, and which keys a change revokes. */
import fc from 'fast-check';
import { expect, test } from 'vitest';
import {
  clusterPaths,
  readClusterFiles,
  readClusterMembership,
  readNkey,
} from '../../../cluster/files/clusterFiles.ts';
import { extractAdminProof } from '../../../cluster/files/nextMembership.ts';
import { nkeyOf } from '../../../protocol/identity/identity.ts';
import { sharedCluster } from '../../support/cluster/clusterFiles.ts';
import { signFields } from '../../support/cluster/signing.ts';

const dir = sharedCluster({ validators: 1, devices: 0 });
const newKey = (byte: number) => nkeyOf(new Uint8Array(32).fill(byte));
const storedKey = (name: 'admin' | 'host' | 'operator' | 'viewer') => readNkey(clusterPaths(dir).key(name));

const sign = (request: Partial<Parameters<typeof signFields>[0]> = {}) => {
  const files = readClusterFiles(dir);
  return signFields(
    {
      files,
      currentMembership: readClusterMembership(files),
      admin: storedKey('admin'),
      nowMs: Date.now(),
      ...request,
    },
    {},
  );
};

test('another key cannot sign, even on the machine that has the system key', () => {
  expect(() => sign({ admin: newKey(1) })).toThrow('expected an administrator key');
});

test("only a handover starts a new generation, which revokes the former administrator's proof", () => {
  const renewed = sign();
  expect(renewed.snapshot.adminProof.generation ?? 0).toBe(0);
  const first = sign({ currentMembership: renewed, admin: newKey(1), isHandOver: true });
  const second = sign({ currentMembership: first, admin: newKey(2), isHandOver: true });
  expect(second.snapshot.adminProof).toMatchObject({ generation: 2, peerId: newKey(2).publicKey });
  const former = { ...newKey(1), proof: extractAdminProof('membership', first.envelope) };
  expect(sign({ currentMembership: first, admin: former }).snapshot.seq).toBe(first.snapshot.seq + 1);
  expect(() => sign({ currentMembership: second, admin: former })).toThrow(
    expect.objectContaining({ code: 'ADMIN_PROOF_REVOKED' }),
  );
});

test('only a handover changes the administrator, whichever copy of the directory signs', () => {
  const keys = [storedKey('admin'), newKey(1), newKey(2)];
  const steps = fc.array(fc.record({ admin: fc.constantFrom(...keys), isHandOver: fc.boolean() }), { minLength: 4 });
  const check = fc.property(steps, (requests) => {
    let currentMembership = sign();
    for (const request of requests) {
      const isAllowed = request.isHandOver || request.admin.publicKey === currentMembership.snapshot.issuerPeerId;
      if (isAllowed) currentMembership = sign({ ...request, currentMembership });
      else expect(() => sign({ ...request, currentMembership })).toThrow(/expected .*administrator/);
    }
  });
  fc.assert(check, { numRuns: 6 });
});

test('new operator, viewer and host keys revoke all earlier ones', () => {
  const first = sign({ people: { operator: newKey(1), viewer: newKey(2), host: newKey(5) } });
  const { snapshot } = sign({
    currentMembership: first,
    people: { operator: newKey(3), viewer: newKey(4), host: newKey(6) },
  });
  const replaced = [storedKey('operator'), storedKey('viewer'), storedKey('host'), newKey(1), newKey(2), newKey(5)];
  expect(new Set(snapshot.revoked)).toEqual(new Set(replaced.map(({ publicKey }) => publicKey)));
});
