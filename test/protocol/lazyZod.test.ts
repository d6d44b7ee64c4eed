import fc from 'fast-check';
import { expect, test } from 'vitest';
import { z } from 'zod';
import * as lazyZ from '../../protocol/lazyZod.ts';

type Builders = Pick<typeof z, 'array' | 'boolean' | 'enum' | 'int' | 'object' | 'strictObject' | 'string' | 'union'>;
/** Describes a schema. `pick` chooses the builders for each of its parts, so that both kinds are mixed. */
type Recipe = (pick: () => Builders) => z.ZodType;

const { recipe } = fc.letrec<{ recipe: Recipe }>((tie) => ({
  recipe: fc.oneof(
    { maxDepth: 4 },
    fc.constantFrom<Recipe>(
      (pick) => pick().int().min(0).max(9),
      (pick) => pick().int().default(3),
      (pick) => pick().string().regex(/^a/).describe('A name.'),
      (pick) => pick().string().trim(),
      (pick) => pick().enum(['a', 'b']),
      (pick) => pick().boolean(),
    ),
    tie('recipe').chain((inner) =>
      fc.constantFrom<Recipe>(
        (pick) => inner(pick).optional(),
        (pick) => inner(pick).describe('A part.').nullable(),
        (pick) => inner(pick).refine((value) => value !== 0),
        (pick) => pick().array(inner(pick)).max(2),
        (pick) => pick().union([inner(pick), pick().boolean()]),
        (pick) =>
          pick()
            .strictObject({ a: inner(pick) })
            .describe('A whole.'),
        (pick) =>
          pick()
            .object({ a: inner(pick) })
            .partial()
            .extend({ b: inner(pick).optional() }),
        (pick) => pick().object({ a: inner(pick) }).shape.a,
      ),
    ),
  ),
}));

const value = fc.anything({
  key: fc.constantFrom('a', 'b'),
  values: [fc.constantFrom(0, 5, 10, 'a', ' c', true, null)],
});

test('lazy schemas, alone or mixed with ordinary ones, validate and document exactly as ordinary ones do', () => {
  const mixtures = fc.array(fc.boolean(), { minLength: 1 });
  fc.assert(
    fc.property(recipe, mixtures, fc.array(value), (build, isLazy, values) => {
      let count = 0;
      const createMixed = () => build(() => (isLazy[count++ % isLazy.length] ? lazyZ : z));
      const [mixed, ordinary] = [createMixed(), build(() => z)];
      const outcome = ({ data, error }: z.ZodSafeParseResult<unknown>) => ({ data, issues: error?.issues });
      for (const input of values) expect(outcome(mixed.safeParse(input))).toEqual(outcome(ordinary.safeParse(input)));
      expect(z.toJSONSchema(createMixed(), { io: 'input' })).toEqual(z.toJSONSchema(ordinary, { io: 'input' }));
    }),
  );
});

test('a schema is built once, at its first use', () => {
  let builds = 0;
  const shape = {
    get count() {
      builds++;
      return z.int();
    },
  };
  const schema = lazyZ.object({}).extend(shape).describe('A counter.').optional();
  expect(builds).toBe(0);
  expect([schema.parse({ count: 1 }), schema.parse({ count: 2 })]).toEqual([{ count: 1 }, { count: 2 }]);
  expect(builds).toBe(1);
});

test('a lazy schema is recognised as a schema', () => {
  expect(lazyZ.object({})).toBeInstanceOf(z.ZodObject);
  expect('~standard' in lazyZ.string()).toBe(true);
});
