/** Replaces one of two validators on separate hosts. `test/long/replaceValidator.test.ts` has the other variants. */
// @module-tag slow
import { test } from 'vitest';
import { checkReplacement, ValidatorPair } from '../../../support/cluster/validatorPair.ts';

test('JetStream continues with the data of the survivor, and reports the loss although the watermarks were lost too', {
  tags: 'network-namespaces',
}, async () => {
  await checkReplacement(await ValidatorPair.start(), {
    lost: 'bucketHolder',
    revoke: true,
    moves: true,
    restartsSurvivor: true,
  });
});
