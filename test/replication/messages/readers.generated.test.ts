/** Three replicas edit, delete and change permissions in generated orders, and sync at arbitrary moments. */
// @module-tag slow
import { chmodSync, existsSync, mkdirSync, readdirSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import fc from 'fast-check';
import { beforeEach, expect, test } from 'vitest';
import { resolveAllConflicts } from '../../../replication/replica/conflicts.ts';
import type { ConflictStrategy } from '../../../replication/replica/context.ts';
import { createMember, createMemoryServer, exchange } from '../../support/replication/members.ts';
import { temporaryDirectory } from '../../support/temporary.ts';

beforeEach(() => {
  const umask = process.umask(0o022);
  return () => void process.umask(umask);
});

/** The read bits of the group and of others. */
const readBitsOf = (path: string): number => statSync(path).mode & 0o044;

const step = fc.record({
  replica: fc.nat(2),
  action: fc.constantFrom('edit', 'edit', 'chmod', 'chmod', 'delete', 'restrictDirectory', 'deleteDirectory'),
  name: fc.constantFrom<string>('plan', 'plan', 'notes'),
  mode: fc.constantFrom(0o600, 0o640, 0o644),
  thenSyncs: fc.boolean(),
});
type Step = typeof step extends fc.Arbitrary<infer Value> ? Value : never;

const play = async (strategy: ConflictStrategy, steps: readonly Step[]): Promise<void> => {
  const server = createMemoryServer();
  const replicas = ['eu', 'us', 'asia'].map((region) => {
    const folder = temporaryDirectory();
    const member = createMember(region, server, folder);
    Object.assign(member.site, { strategy });
    return { member, directory: join(folder, 'staff') };
  });
  type Replica = (typeof replicas)[number];
  /** Every text is unique. This holds the read bits that its author, or a later `chmod`, has granted. */
  const grantedByText = new Map<string, number>();
  /** The bits that a `chmod` has removed from a file. A file that is widened or deleted leaves this map. */
  const removedByName = new Map(['plan', 'notes'].map((name) => [name, 0]));

  const filesOf = ({ directory }: Replica) =>
    (existsSync(directory) ? readdirSync(directory).sort() : []).map((name) => ({
      name,
      text: readFileSync(join(directory, name), 'utf8'),
      bits: readBitsOf(join(directory, name)),
      directoryBits: readBitsOf(directory),
    }));

  const sync = async (replica: Replica): Promise<void> => {
    await exchange(replica.member);
    await resolveAllConflicts(replica.member.world, replica.member.site);
    for (const { name, text, bits, directoryBits } of filesOf(replica))
      expect(bits & directoryBits & ~(grantedByText.get(text) ?? 0), `the extra readers of ${name}`).toBe(0);
  };

  const perform = ({ directory }: Replica, { action, name, mode }: Pick<Step, 'action' | 'name' | 'mode'>): void => {
    const path = join(directory, name);
    if (action === 'edit') {
      // Recreating the directory with more readers would be a decision to widen it.
      mkdirSync(directory, { recursive: true, mode: 0o700 });
      writeFileSync(path, `text ${grantedByText.size}`, { mode });
    } else if (!existsSync(path)) return;
    else if (action === 'restrictDirectory') chmodSync(directory, statSync(directory).mode & (mode | 0o111));
    else if (action === 'chmod') {
      const removed = removedByName.get(name);
      if (removed === undefined || (mode & 0o044 & ~readBitsOf(path)) !== 0) removedByName.delete(name);
      else removedByName.set(name, removed | (readBitsOf(path) & ~mode));
      chmodSync(path, mode);
    } else {
      rmSync(action === 'delete' ? path : directory, { recursive: true });
      removedByName.clear();
    }
    if (action !== 'edit' && action !== 'chmod') return;
    const text = readFileSync(path, 'utf8');
    grantedByText.set(text, (grantedByText.get(text) ?? 0) | (readBitsOf(path) & readBitsOf(directory)));
  };

  const [first = expect.unreachable()] = replicas;
  mkdirSync(first.directory);
  for (const name of removedByName.keys()) perform(first, { action: 'edit', name, mode: 0o644 });
  for (const replica of replicas) await sync(replica);
  for (const { replica: index, thenSyncs, ...change } of steps) {
    const replica = replicas[index] ?? expect.unreachable();
    perform(replica, change);
    if (thenSyncs) await sync(replica);
  }
  for (let round = 0; round < 4; round++) for (const replica of replicas) await sync(replica);

  for (const replica of replicas) expect(filesOf(replica)).toEqual(filesOf(first));
  for (const { name, bits } of filesOf(first))
    expect(bits & (removedByName.get(name) ?? 0), `the readers that ${name} has got back`).toBe(0);
};

test('no text gets a reader that no user has granted, no restriction is lost, and the replicas agree', async () => {
  const steps = fc.array(step, { minLength: 4, maxLength: 14, size: 'max' });
  await fc.assert(fc.asyncProperty(fc.constantFrom('lww', 'fork'), steps, play), { numRuns: 100 });
}, 120_000);

test('a directory keeps a restriction that was concurrent with its deletion and its recreation', () => {
  const file = { name: 'plan', mode: 0o600 } as const;
  return play('fork', [
    { ...file, replica: 2, action: 'edit', thenSyncs: true },
    { ...file, replica: 1, action: 'deleteDirectory', thenSyncs: false },
    { ...file, replica: 0, action: 'deleteDirectory', thenSyncs: true },
    { ...file, replica: 2, action: 'restrictDirectory', thenSyncs: false },
    { ...file, replica: 1, action: 'chmod', thenSyncs: true },
  ]);
});
