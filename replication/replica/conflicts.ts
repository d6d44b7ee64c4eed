/**
 * Resolves the files that several replicas changed concurrently, by supplying the effects of the statechart in
 * `machines/conflictResolver.ts`. The machine decides one conflict at a time, and its decisions are committed in
 * batches with optimistic concurrency control: a file that has changed in the meantime is decided again. A `region` is
 * the name of a replica.
 */

import { isDeepStrictEqual } from 'node:util';
import {
  type ConflictResolverInput,
  conflictResolverMachine,
  type FailureParams,
  type FileConflict,
  type FileVersion,
  type VersionChoice,
} from '../../machines/conflictResolver.ts';
import { errorText } from '../../protocol/errors.ts';
import type { ActorWorld } from '../../runtime/core/definition/define.ts';
import { createActor, fromPromise } from '../../runtime/core/machine/xstate.ts';
import { deferred } from '../../timing/promises.ts';
import { deadline } from '../../timing/waiting.ts';
import type { ChangeEvent } from '../messages/change.ts';
import { repositoryOf } from '../messages/paths.ts';
import { conflictingVersionsOf, losingVersions } from '../messages/versions.ts';
import { closeDisposableGitConflicts } from './compat.ts';
import { type ConflictSide, type ReplicaContext, strategyName } from './context.ts';
import type { FileRecord } from './records.ts';

const conflictsPerTransaction = 200;
/** Conflicts are resolved one at a time, so a resolver that never settles would block all others. */
const chooseTimeoutMs = 30_000;

interface Decision {
  /** The record on which the decision was based. */
  readonly record: FileRecord;
  readonly winnerIndex: number;
  readonly apply: (record: FileRecord, winner: ChangeEvent) => void;
}

const versionAt = ({ versions }: FileRecord, index: number): ChangeEvent => versions[index] ?? versions[0];

/** Presents a batch of undecided conflicts one at a time, and applies the decisions in one transaction. */
class ConflictQueue {
  readonly #world: ActorWorld;
  readonly #context: ReplicaContext;
  readonly #decisions: Decision[] = [];
  #batch: readonly FileRecord[] = [];

  constructor(world: ActorWorld, context: ReplicaContext) {
    this.#world = world;
    this.#context = context;
  }

  /** The conflict that is being decided. */
  get current(): FileRecord {
    const record = this.#batch[this.#decisions.length];
    if (record === undefined) throw new RangeError('no conflict is being decided');
    return record;
  }

  /**
   * Returns the next undecided conflict, or null if none is left. The database is queried again after each batch,
   * because the conflict copies of one batch can cause further conflicts.
   */
  async next(): Promise<FileConflict | null> {
    const { replica } = this.#context;
    // A conflict in the middle of the history may have been resolved weeks ago, by a change that is still unread.
    if (this.#decisions.length === 0 && replica.position?.hasBacklog === true) return null;
    if (this.#decisions.length === 0) this.#batch = replica.records.undecidedConflicts(conflictsPerTransaction);
    if (this.#batch.length > 0) return describeConflict(this.current);
    await closeDisposableGitConflicts(replica);
    return null;
  }

  /** Records the decision for the current conflict, and commits the batch if that was its last conflict. */
  async decide(winnerIndex: number, apply: Decision['apply']): Promise<void> {
    this.#decisions.push({ record: this.current, winnerIndex, apply });
    if (this.#decisions.length < this.#batch.length) return;
    const decisions = this.#decisions.splice(0);
    const { tables } = this.#context.replica;
    const appliedDecisions = await tables.write(() => decisions.filter((decision) => this.#applyIfCurrent(decision)));
    for (const decision of appliedDecisions) this.#report(decision);
  }

  /** Applies a decision. Returns false, and does nothing, if the conflict has changed since the decision was made. */
  #applyIfCurrent({ record, winnerIndex, apply }: Decision): boolean {
    const currentRecord = this.#context.replica.records.file(record.path);
    if (currentRecord?.conflict !== 'undecided' || !isDeepStrictEqual(currentRecord.versions, record.versions))
      return false;
    apply(currentRecord, versionAt(currentRecord, winnerIndex));
    return true;
  }

  #report({ record, winnerIndex }: Decision): void {
    const { log, metrics } = this.#world;
    const { replica, strategy } = this.#context;
    const winner = versionAt(record, winnerIndex);
    const losers = losingVersions([winner, ...record.versions]).map(({ region }) => region);
    metrics.count('conflicts_total', { region: replica.region, strategy: strategyName(strategy) });
    log.warn('conflict', { path: record.path, winner: winner.region, losers: losers.join(' ') });
  }
}

const describeConflict = ({ path, versions }: FileRecord): FileConflict => {
  const conflictingVersions = conflictingVersionsOf(versions);
  return {
    path,
    isInGitRepository: repositoryOf(path) !== undefined,
    versions: versions.map((version, index) => ({
      index,
      replica: version.region,
      vectorClock: version.clock,
      content: classifyContent(version),
      isSuperseded: !conflictingVersions.includes(version),
    })),
  };
};

const classifyContent = ({ file: { kind, size } }: ChangeEvent): FileVersion['content'] => {
  if (kind === 'deleted') return 'deleted';
  return kind === 'file' && size === 0 ? 'empty' : 'present';
};

const toConflictSide = ({ file: { path: _path, ...file }, region, updatedAt }: ChangeEvent): ConflictSide => ({
  ...file,
  region,
  changedMs: updatedAt.ms,
});

const describeChoice = (choice: unknown): string =>
  typeof choice === 'object' && choice !== null ? 'another object' : String(choice);

export const conflictResolverInput = ({ strategy }: ReplicaContext): ConflictResolverInput => ({
  strategy: typeof strategy === 'string' ? strategy : 'custom',
});

export const createConflictEffects = (world: ActorWorld, context: ReplicaContext) => {
  const { replica, strategy } = context;
  const queue = new ConflictQueue(world, context);
  return {
    compareNextFile: () => queue.next(),
    keepWinner: ({ index }: VersionChoice) =>
      queue.decide(index, (record, winner) => replica.resolveWithWinner(record, winner)),
    keepAllVersions: () => queue.decide(0, (record) => replica.resolveByForking(record)),
    callResolver: async (): Promise<VersionChoice> => {
      const { path, versions } = queue.current;
      // The resolver gets copies, so that it cannot change the content that is about to be published.
      const candidateVersions = structuredClone(versions.map(toConflictSide));
      if (typeof strategy === 'string') return { index: -1 };
      const choose = async () => strategy.choose(path, [...candidateVersions]);
      const chosenVersion = await deadline(world.clock, chooseTimeoutMs, choose, { what: 'choose' });
      const index = chosenVersion === undefined ? -1 : candidateVersions.indexOf(chosenVersion);
      if (index < 0)
        throw new TypeError(`choose must return one of its versions, but it returned ${describeChoice(chosenVersion)}`);
      return { index };
    },
    publishWinner: ({ index }: VersionChoice) =>
      queue.decide(index, ({ versions }, winner) => {
        replica.createConflictCopies(versions, winner);
        replica.overrideVersions(winner.file);
      }),
    reportResolverFailure: ({ error }: FailureParams) =>
      world.log.warn('strategy_failed', { path: queue.current.path, error: errorText(error) }),
  };
};

/** Runs the machine without a supervisor until no conflict is left, as a dry run does. It does not retry. */
export const resolveAllConflicts = async (world: ActorWorld, context: ReplicaContext): Promise<void> => {
  const { reportResolverFailure, ...tasks } = createConflictEffects(world, context);
  const outcome = deferred<FailureParams | undefined>();
  const actors = Object.entries(tasks).map(([name, run]) => [
    name,
    fromPromise<unknown, VersionChoice>(({ input }) => run(input)),
  ]);
  const machine = conflictResolverMachine.provide({
    actors: Object.fromEntries(actors),
    actions: {
      reportResolverFailure: (_, failure) => reportResolverFailure(failure),
      reportFailure: (_, failure) => outcome.resolve(failure),
      notifyResolved: () => outcome.resolve(undefined),
    },
  });
  const actor = createActor(machine, { input: conflictResolverInput(context) }).start();
  const failure = await outcome.promise;
  actor.stop();
  if (failure !== undefined) throw failure.error;
};
