/** A removed validator may be switched off only once the others have confirmed that its data has moved. */
import { expect, test } from 'vitest';
import { waitForPlacement } from '../../../cluster/membership/placement.ts';
import { createSystem, createVirtualWorld, IsochronError } from '../../../index.ts';

const snapshot = { members: [1, 2].map((rank) => ({ name: `v${rank}`, role: 'validator', rank })) };
const storage = (isSettled: boolean, validatorSet = '1,2') => ({
  name: 'jetstream',
  ready: true,
  ...(!isSettled && { warning: 'data is moving' }),
  placement: { isSettled, validatorSet, canRunAlone: true, groups: [], hosts: [], working: [], soleHolders: [] },
});
const tooFew = 'too few validators are responding';

test.each<[string, Record<string, object[]>, string | undefined]>([
  ['no validator responds', {}, tooFew],
  ['no validator reports its storage', { v1: [], v2: [] }, tooFew],
  ['the report is about another membership', { v1: [storage(true, '1,2,3')] }, tooFew],
  ['one validator is still moving data', { v1: [storage(true)], v2: [storage(false)] }, 'data is moving'],
  ['the data has moved', { v1: [storage(true)], v2: [storage(true)] }, undefined],
])('the result of waiting for the placement if %s', async (_, checksByName, obstacle) => {
  const { clock, world } = createVirtualWorld();
  const system = await createSystem({ children: [], world, attributeErrors: false });
  const ask = async (name: string) => {
    if (!(name in checksByName)) throw new IsochronError('NO_RESPONDERS', 503, 'no reply');
    return { ...system.tree(), checks: checksByName[name] };
  };
  const result = waitForPlacement({ clock, signal: new AbortController().signal }, { ask } as never, snapshot as never);
  await clock.advance(100_000);
  expect(await result).toBe(obstacle);
});
