/**
 * The option matrix: kind of actor × store × isolation × interruption × the boundary values of each option and field.
 */

import { z } from 'zod';
import {
  type AnyDefinition,
  action,
  actor,
  type ChildDefinition,
  defineActor,
  defineJob,
  defineSupervisor,
  jobs,
  keyed,
  singleton,
} from '../../../index.ts';
import type { OptionRules } from '../../../runtime/options/check.ts';
import { optionTable } from '../../../runtime/options/table.ts';
import { type StorageKind, storageKinds } from '../durable/deployment.ts';
import { pairwise } from './pairwise.ts';
import {
  type Choices,
  createSubjectMachine,
  describeSubject,
  fieldRows,
  jobRows,
  type Row,
  type Rows,
  withChoices,
} from './subjects.mjs';

export const kinds = ['actor', 'durable actor', 'singleton', 'keyed', 'job', 'durable job'] as const;
export type Kind = (typeof kinds)[number];
const interruptions = ['none', 'crash', 'restart', 'takeover'] as const;

const { NaN: notANumber, POSITIVE_INFINITY: infinity, MAX_SAFE_INTEGER: largest } = Number;
const programs = ['singleton', 'job', 'durable job'];
const count: Row = { works: [1, largest], refused: [0, 1.5, notANumber, infinity, '1'] };
const overflow: Row = { works: ['reject', 'dropOldest', 'backpressure'], refused: ['drop'] };

const optionRows: Rows = {
  name: { works: ['renamed'], refused: ['', 'a/b'] },
  input: { works: [{ amount: 10n ** 24n, bytes: Buffer.of(1) }] },
  restart: { works: ['permanent', 'transient', 'temporary'], refused: ['always'] },
  shutdown: { works: [0, 'kill', 'infinity'], refused: [-1, notANumber, infinity] },
  'backoff.minMs': { works: [0, 100], refused: [-1, notANumber] },
  'backoff.maxMs': { works: [1_000, largest], refused: [-1, notANumber] },
  'backoff.jitter': { works: [0, 1], refused: [2, notANumber] },
  'backoff.resetAfterMs': { works: [0, infinity], refused: ['5'] },
  significant: { works: [false], refused: [true, 'yes'] },
  failures: { works: [[{ remedy: 'resume' }]], refused: [{}, [{ remedy: 'retry' }]], refusedBy: programs },
  isolation: { works: ['inline', 'thread', 'process'], refused: ['worker'], isNotRun: true },
  promoteAfter: { works: [2], refused: [0, notANumber], refusedBy: programs },
  'mailbox.capacity': count,
  'mailbox.overflow': overflow,
  heapMb: { works: [64], refused: ['64', notANumber, 0, -1] },
  hungAfterMs: { works: [infinity, largest], refused: ['600000', 0, 200, notANumber] },
  capacity: count,
  shards: { works: [2, 32], refused: [0, 3, 64, notANumber] },
  workers: { works: [1], refused: [0, notANumber, infinity] },
  'queue.capacity': count,
  'queue.overflow': overflow,
  keepMs: { works: [0, Number.MAX_VALUE, infinity], refused: [-1, notANumber, '1000', -infinity] },
  idleMs: { works: [1, Number.MAX_VALUE], refused: [0, notANumber, infinity] },
  historyMs: { works: [1_000, infinity], refused: ['60000', 999, notANumber] },
  sanitize: { works: [(value: unknown) => value, () => undefined, () => JSON.parse('a sanitize that throws')] },
  subject: { works: ['shop.subject'] },
  project: { works: [() => ({ context: {} })], refused: [['count']] },
  acceptsInput: { works: [z.unknown()], refused: [true, () => true] },
  runsHere: { works: [true, false], refused: [1] },
  attemptTimeoutMs: { works: [largest, infinity], refused: [0, notANumber, '1000'] },
  lanes: {
    works: [{ concurrency: largest }, { ordered: true }, { concurrency: 1, rateLimit: { max: 1, perMs: 60_000 } }],
    refused: [true, { concurrency: 0 }, { rateLimit: { max: 1 } }, { rateLimit: { max: 1, perMs: 60_001 } }],
  },
};

/** An option whose fields depend on each other has one row for all of them. */
const listOptionPaths = (rules: OptionRules): string[] =>
  Object.entries(rules).flatMap(([name, { fields }]) =>
    fields && !(name in optionRows) ? listOptionPaths(fields).map((path) => `${name}.${path}`) : name,
  );

export const isJob = (kind: Kind): boolean => kind.endsWith('job');

const constructorOf = (kind: Kind) => {
  if (kind === 'keyed' || kind === 'singleton') return kind;
  return isJob(kind) ? 'jobs' : 'actor';
};

export interface Factor {
  readonly group: 'fields' | 'options';
  readonly path: string;
  readonly row: Row;
}

/** @throws if an option in the table has no row */
export const listFactors = (kind: Kind): Factor[] => {
  const toFactors = (group: Factor['group'], rules: OptionRules, rows: Rows): Factor[] =>
    listOptionPaths(rules).map((path) => {
      const row = rows[path];
      if (row === undefined) throw new Error(`add the boundary values of ${path} to the option matrix`);
      return { group, path, row };
    });
  const fields = isJob(kind)
    ? toFactors('fields', optionTable.defineJob, jobRows)
    : toFactors('fields', optionTable.defineActor, fieldRows);
  const makesDurable = ({ path }: Factor): boolean =>
    ['keepMs', 'runsHere', 'lanes'].includes(path) || path.startsWith('durable.');
  const allFactors = [...fields, ...toFactors('options', optionTable[constructorOf(kind)], optionRows)];
  return kind === 'actor' || kind === 'job' ? allFactors.filter((factor) => !makesDurable(factor)) : allFactors;
};

export interface Subject {
  readonly kind: Kind;
  readonly isolation: string;
  readonly fields: Choices;
  readonly options: Choices;
}

export interface Combination extends Subject {
  readonly store: StorageKind;
  readonly interruption: (typeof interruptions)[number];
}

const machine = createSubjectMachine(action());
let subjectCount = 0;

/** Each subject has a new name, because a warning is emitted only once for each name. */
export const defineSubject = ({ kind, isolation, fields, options: choices }: Subject) => {
  const described = describeSubject(machine, `subject-${++subjectCount}`, kind, fields) as never;
  const definition = (isJob(kind) ? defineJob(described) : defineActor(described)) as AnyDefinition;
  const base = {
    ...(kind !== 'keyed' && { isolation }),
    ...(isJob(kind) && { workers: 1 }),
    ...(kind === 'durable job' && { keepMs: 3_600_000 }),
  };
  const options = withChoices(base, optionRows, choices);
  const create = { actor, singleton, keyed, jobs }[constructorOf(kind)] as (
    definition: unknown,
    options: object,
  ) => ChildDefinition;
  const child = create(definition, options);
  defineSupervisor({ name: 'app', strategy: 'one_for_one', children: [child] });
  return { definition, options, child, create };
};

const dimensions = ['isolation', 'store', 'interruption'] as const;

/**
 * Pairs the dimensions with each other, and each value that works with each dimension in `pairedWith`. The absence of
 * an option counts as a value.
 */
export const generateCombinations = (
  kind: Kind,
  isolations: readonly string[],
  pairedWith: readonly ((typeof dimensions)[number] | 'other options')[],
): Combination[] => {
  const factors = listFactors(kind).filter(({ row }) => !row.isNotRun && !row.refusedBy?.includes(kind));
  // The other kinds of actor never use a broker.
  const stores = ['singleton', 'keyed', 'durable job'].includes(kind) ? storageKinds : storageKinds.slice(0, 1);
  const sizes = factors.map(({ row: { works = [] } }) => 1 + works.length);
  const isWanted = (first: number, second: number): boolean =>
    second < dimensions.length || pairedWith.includes(dimensions[first] ?? 'other options');
  return pairwise([isolations.length, stores.length, interruptions.length, ...sizes], isWanted).map(
    ([isolation, store, interruption, ...indexes]) => {
      const choicesForGroup = (selectedGroup: Factor['group']): Choices =>
        Object.fromEntries(
          factors.flatMap(({ group, path }, i) =>
            group === selectedGroup && indexes[i] ? [[path, indexes[i] - 1]] : [],
          ),
        );
      return {
        kind,
        isolation: isolations[isolation!]!,
        store: stores[store!]!,
        interruption: interruptions[interruption!]!,
        fields: choicesForGroup('fields'),
        options: choicesForGroup('options'),
      };
    },
  );
};
