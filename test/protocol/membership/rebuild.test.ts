/** A rebuild supersedes every history that its backup lacks. */
import fc from 'fast-check';
import { expect, test } from 'vitest';
import { generationOf, inheritsFrom, nextRebuild } from '../../../protocol/membership/rebuild.ts';
import { compareSnapshots } from '../../../protocol/membership/successor.ts';
import type { Snapshot } from '../../../protocol/membership/types.ts';
import { envelopeOf, verify } from '../../support/cluster/membership.ts';

const first = verify(envelopeOf());
const inGeneration = (snapshot: Snapshot, generation: number): Snapshot => ({
  ...snapshot,
  adminProof: { ...snapshot.adminProof, generation },
});
const steps = fc.array(fc.tuple(fc.constantFrom('revoke', 'hand-over', 'rebuild'), fc.nat()));
const stepMs = 2_000;

test('a rebuild from any backup wins, and inherits the revocations that this backup lacks', () =>
  fc.assert(
    fc.property(steps, (story) => {
      const history = [first];
      for (const [action, choice] of story) {
        const last = history.at(-1)!;
        if (action === 'revoke') history.push({ ...last, revoked: [...(last.revoked ?? []), `key ${choice}`] });
        if (action === 'hand-over') history.push(inGeneration(last, generationOf(last) + 1));
        if (action !== 'rebuild') continue;
        const sinceBackup = history.slice(choice % history.length);
        const rebuild = nextRebuild(sinceBackup[0]!, first.genesisMs + history.length * stepMs);
        const rebuilt = { ...inGeneration(sinceBackup[0]!, rebuild.generation), rebuild };
        expect(history.every((earlier) => compareSnapshots(rebuilt, earlier) > 0)).toBe(true);
        expect(sinceBackup.every((lost) => inheritsFrom(rebuilt, generationOf(lost)))).toBe(true);
        // The backup may itself come from a rebuild, whose inherited revocations nobody has repeated yet.
        const inherited = history.map(generationOf).filter((generation) => inheritsFrom(sinceBackup[0]!, generation));
        expect(inherited.filter((generation) => !inheritsFrom(rebuilt, generation))).toEqual([]);
        history.push(rebuilt);
      }
    }),
  ));
