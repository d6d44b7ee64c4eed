/** Which step follows from the validators' reports. */
import { expect, test } from 'vitest';
import { nextMembershipStep, routeSecretFindings } from '../../../cluster/membership/nextStep.ts';
import { addressCheckName, readReports, reloadCheckName } from '../../../cluster/membership/reports.ts';

const exposed = { name: 'route secret', routeSecret: { formerHolders: ['validator-1'], validatorSet: '2' } };
const storage = (placement?: object) => ({
  name: 'jetstream',
  placement: placement && { working: [], soleHolders: [], ...placement },
});
const drained = storage({ isSettled: true, validatorSet: '2' });

test.each<[string, string, object[]]>([
  ['nothing is due', 'done', [drained]],
  ['a validator is silent', 'wait', []],
  ['the data has moved', 'rotateRouteSecret', [exposed, drained]],
  ['no placement is reported', 'wait', [exposed]],
  ['one placement is still unknown', 'wait', [exposed, drained, storage()]],
  ['the data is moving', 'wait', [exposed, storage({ isSettled: false, validatorSet: '2' })]],
  ['the placement predates the removal', 'wait', [exposed, storage({ isSettled: true, validatorSet: '1,2' })]],
  ['the ledger is paused during a handover', 'recoverLedger', [exposed, { name: 'ledger', needsRecovery: true }]],
  ['a replacement is catching up', 'moveData', [storage({ isSettled: false })]],
  ['a validator is still at its former address', 'wait', [drained, { name: addressCheckName }]],
  ['a server is reloading', 'wait', [{ name: reloadCheckName }]],
  [
    'a server has rejected its configuration',
    'repair',
    [exposed, drained, { name: reloadCheckName, reason: 'no key' }],
  ],
])('if %s, the step is %s', (_, type, reports) => {
  const checks = reports.map((report) => ({ name: '', ready: true, reporter: 'validator-2', ...report }));
  expect(nextMembershipStep(['validator-2'], readReports(checks, '2')).type).toBe(type);
  expect(routeSecretFindings(readReports(checks))).toHaveLength(Number(reports.includes(exposed)));
});

test.each([
  ['the original directory', true, 0],
  ['the directory of an earlier replacement', true, 4],
  ['the new directory', false, 5],
])('a replacement that finds %s keeps waiting: %s', (_, waits, installedRank) => {
  const checks = [{ name: 'member', ready: true, reporter: 'validator-2', installedRank }];
  expect(nextMembershipStep([], readReports(checks), { name: 'validator-2', rank: 5 }).type === 'wait').toBe(waits);
});

test('a further change that is due is reported, but does not fail the current one', () => {
  const checks = [{ name: 'signing', ready: false, reason: 'no share', reporter: 'v', needsAdministrator: true }];
  expect(readReports(checks).dueChange).toBe('v: no share');
  expect(nextMembershipStep(['v'], readReports(checks))).toEqual({ type: 'done' });
});
