/** Without JetStream there is no lease, so exactly one fixed validator may serve deliveries. */
import { expect, test } from 'vitest';
import { openPrimary } from '../../../../actors/delivery/storage/primary.ts';
import { startValidator } from '../../../support/delivery/memoryValidator.ts';
import { verdictOf } from '../../../support/verdict.ts';

test('a validator serves deliveries only while it is the last one in the membership', async () => {
  const { server, members } = await startValidator();
  const { world, tables } = server();
  const primary = openPrimary(
    { ...world, openTables: () => tables },
    () => {},
    (work) => work(),
  );
  const validators = [{ name: 'validator-2' }, { name: world.identity.name }];
  Object.assign(members, { validators });
  expect(await verdictOf(() => primary.requireContext())).toBe('accepted');
  validators.reverse();
  expect(await verdictOf(() => primary.requireContext())).toBe('DELIVERY_AWAY');
});
