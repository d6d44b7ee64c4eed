/** Proves forward secrecy in the symbolic model, and that each measure of the design is needed for it. */
import { describe, expect, test } from 'vitest';
import { type Attacker, accepts, canReach, keyOf, knows, type Measure, measures } from '../support/cluster/keyModel.ts';

type Goals = (design: ReadonlySet<Measure>) => readonly string[];

const learns =
  (epoch: string): Goals =>
  (design) =>
    ['member(I)', 'enrolled(I)'].map((device) => knows('late', keyOf(design, device, epoch)));

/** A receiver accepts a value of the attacker, or the keys of another device or epoch. */
const substitutes: Goals = (design) => [
  accepts('D', 'E', 'mole'),
  accepts('D', 'E', keyOf(design, 'mole', 'F')),
  accepts('member(a)', 'E', keyOf(design, 'member(b)', 'F')),
  accepts('member(I)', 'live(N)', keyOf(design, 'member(I)', 'expired(M)')),
];

const everything = { steals: ['member(I)', 'enrolled(I)', 'leader', 'standby'] };
const transport: readonly Measure[] = ['oneTimeKey', 'sealedNonce', 'noncePerDevice'];

describe('the model of device keys', { tags: 'spass' }, () => {
  test.each<[string, Attacker, Goals, readonly Measure[]]>([
    ['a stolen device reveals no past key', { steals: ['member(I)', 'enrolled(I)'] }, learns('expired(N)'), transport],
    ['a stolen standby reveals no expired key', { steals: ['standby'] }, learns('expired(N)'), ['oneTimeKey']],
    ['all machines together reveal no expired key', everything, learns('expired(N)'), [...transport, 'erasure']],
    ['a thief who listens learns no later key', everything, learns('future(N)'), transport],
    ['a server learns no key without a theft', { isActive: true }, learns('E'), ['senderProof']],
    ['a server cannot substitute keys', { isActive: true }, substitutes, ['senderProof', 'boundFields']],
  ])('%s', (_, attacker, goals, neededMeasures) => {
    const hasAttackWithout = (omitted?: Measure): boolean => {
      const design = new Set(measures.filter((measure) => measure !== omitted));
      return canReach(design, attacker, goals(design));
    };
    expect(hasAttackWithout()).toBe(false);
    expect(measures.filter(hasAttackWithout)).toEqual(neededMeasures);
  });

  test.each<[string, Attacker, Goals]>([
    ['a stolen leader reveals the keys that are still valid', { steals: ['leader'] }, learns('live(N)')],
    ['inserted requests are opened after a theft', { isActive: true, steals: ['member(I)'] }, learns('expired(N)')],
    [
      'an honest exchange completes',
      { isActive: true },
      (design) => [accepts('D', 'E', keyOf(design, 'member(I)', 'E'))],
    ],
  ])('%s', (_, attacker, goals) => {
    const design = new Set(measures);
    expect(canReach(design, attacker, goals(design))).toBe(true);
  });
});
