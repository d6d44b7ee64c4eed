/**
 * Statechart of a synced folder's conflict resolver. A conflict is a file that several replicas have changed
 * concurrently. For one conflict at a time, the machine selects the strategy and chooses the winning version. Its
 * decisions depend only on the file's versions, so all replicas converge.
 *
 * Unresolved conflicts are stored in the database and the machine starts by checking it, so a crash loses nothing.
 */
import { assign, setup } from 'xstate';
import { action, task } from '../runtime/core/definition/placeholder.ts';

export type FileVersion = {
  /** The position among the file's versions, which are ordered newest first. */
  readonly index: number;
  readonly replica: string;
  readonly vectorClock: Readonly<Record<string, number>>;
  readonly content: 'present' | 'empty' | 'deleted';
  /** True if this version changed only the file's metadata, and another version has edited the same content. */
  readonly isSuperseded: boolean;
};
export type FileConflict = {
  readonly path: string;
  readonly isInGitRepository: boolean;
  readonly versions: readonly FileVersion[];
};
/** `lww` is last-writer-wins, `fork` keeps every version, and `custom` calls the user's resolver. */
export type ConflictResolverInput = { readonly strategy: 'lww' | 'fork' | 'custom' };
/** The context describes the current conflict, or the most recent one while the machine is idle. */
export type ConflictResolverContext = ConflictResolverInput &
  FileConflict & {
    /** The winning version. It is null until one is chosen, and after the `fork` strategy, which has no winner. */
    readonly winner: FileVersion | null;
    /** Whether conflicts were reported after the database was last read. */
    readonly hasNewConflicts: boolean;
  };
/** The replica has stored concurrent versions of at least one file. */
type ConflictResolverEvent = { readonly type: 'conflicts.found' };
export type VersionChoice = { readonly index: number };
export type FailureParams = { readonly error: unknown };

const concurrentVersions = ({ versions }: FileConflict): readonly FileVersion[] =>
  versions.filter(({ isSuperseded }) => !isSuperseded);

/**
 * Returns the newest concurrent version that has content. An edit wins over deleting or emptying the file, because the
 * user who did that had not seen the edit.
 */
const findLatestEdit = (conflict: FileConflict): FileVersion | undefined => {
  const concurrent = concurrentVersions(conflict);
  return (
    concurrent.find(({ content }) => content === 'present') ??
    concurrent.find(({ content }) => content === 'empty') ??
    conflict.versions[0]
  );
};

const conflictResolver = setup({
  types: {
    input: {} as ConflictResolverInput,
    context: {} as ConflictResolverContext,
    events: {} as ConflictResolverEvent,
  },
  actors: {
    compareNextFile: task<FileConflict | null>(),
    keepWinner: task<void, VersionChoice>(),
    keepAllVersions: task<void>(),
    callResolver: task<VersionChoice>(),
    publishWinner: task<void, VersionChoice>(),
  },
  actions: {
    notifyResolved: action(),
    reportFailure: action<FailureParams>(),
    reportResolverFailure: action<FailureParams>(),
    markNewConflicts: assign({ hasNewConflicts: true }),
    clearNewConflicts: assign({ hasNewConflicts: false }),
    recordConflict: assign((_, conflict: FileConflict | null) => ({ ...conflict, winner: null })),
    chooseLatestEdit: assign(({ context }) => ({ winner: findLatestEdit(context) ?? null })),
    chooseNewest: assign(({ context }) => ({ winner: context.versions[0] ?? null })),
    acceptChoice: assign(({ context }, { index }: VersionChoice) => ({ winner: context.versions[index] ?? null })),
  },
  guards: {
    isConflict: (_, conflict: FileConflict | null) => conflict !== null,
    hasNewConflicts: ({ context }) => context.hasNewConflicts,
    isInGitRepository: ({ context }) => context.isInGitRepository,
    usesCustomResolver: ({ context }) => context.strategy === 'custom',
    usesFork: ({ context }) => context.strategy === 'fork',
    hasSingleEdit: ({ context }) => concurrentVersions(context).length === 1,
    isValidChoice: ({ context }, { index }: VersionChoice) => context.versions[index] !== undefined,
  },
  delays: { retryDelay: 1_000 },
});

const failureParams = ({ event }: { readonly event: FailureParams }): FailureParams => ({ error: event.error });
const failureTransition = {
  target: '#conflictResolver.failed',
  actions: { type: 'reportFailure', params: failureParams },
} as const;

const winnerInput = ({ context }: { readonly context: ConflictResolverContext }): VersionChoice => ({
  index: context.winner?.index ?? 0,
});

export const conflictResolverMachine = conflictResolver.createMachine({
  id: 'conflictResolver',
  description:
    'Resolves concurrent changes in a synced folder, one file at a time. It compares the vector clocks, and then applies last-writer-wins, keeps every version (fork), or calls a custom resolver.',
  context: ({ input }) => ({
    ...input,
    path: '',
    winner: null,
    versions: [],
    isInGitRepository: false,
    hasNewConflicts: false,
  }),
  initial: 'resolving',
  states: {
    idle: {
      description: 'No unresolved conflicts.',
      on: { 'conflicts.found': 'resolving' },
    },
    resolving: {
      initial: 'comparingClocks',
      on: { 'conflicts.found': { actions: 'markNewConflicts' } },
      states: {
        comparingClocks: {
          description: 'Takes the next file with several versions, and compares their vector clocks.',
          entry: 'clearNewConflicts',
          invoke: {
            id: 'compareNextFile',
            src: 'compareNextFile',
            onDone: [
              {
                guard: { type: 'isConflict', params: ({ event }) => event.output },
                target: 'selectingStrategy',
                actions: { type: 'recordConflict', params: ({ event }) => event.output },
              },
              { guard: 'hasNewConflicts', target: 'comparingClocks', reenter: true },
              { target: '#conflictResolver.idle', actions: 'notifyResolved' },
            ],
            onError: failureTransition,
          },
        },
        selectingStrategy: {
          description:
            "Selects the configured strategy. Git's own files must keep their names, so the last writer wins.",
          always: [
            { guard: 'isInGitRepository', target: 'lastWriterWins' },
            // Versions up to 0.5 call the resolver even for a single edit, and all replicas must reach the same result.
            { guard: 'usesCustomResolver', target: 'customResolver' },
            { guard: 'hasSingleEdit', target: 'lastWriterWins' },
            { guard: 'usesFork', target: 'forking' },
            { target: 'lastWriterWins' },
          ],
        },
        lastWriterWins: {
          description: 'The latest edit wins, even over a later deletion. Other edits become conflict copies.',
          entry: 'chooseLatestEdit',
          invoke: {
            id: 'keepWinner',
            src: 'keepWinner',
            input: winnerInput,
            onDone: 'comparingClocks',
            onError: failureTransition,
          },
        },
        forking: {
          description: 'Keeps every version under a name of its own.',
          invoke: {
            id: 'keepAllVersions',
            src: 'keepAllVersions',
            onDone: 'comparingClocks',
            onError: failureTransition,
          },
        },
        customResolver: {
          description: "Calls the user's resolver. If it fails or chooses no version, the newest version wins.",
          invoke: {
            id: 'callResolver',
            src: 'callResolver',
            onDone: [
              {
                guard: { type: 'isValidChoice', params: ({ event }) => event.output },
                target: 'publishingWinner',
                actions: { type: 'acceptChoice', params: ({ event }) => event.output },
              },
              { target: 'publishingWinner', actions: 'chooseNewest' },
            ],
            onError: {
              target: 'publishingWinner',
              actions: [{ type: 'reportResolverFailure', params: failureParams }, 'chooseNewest'],
            },
          },
        },
        publishingWinner: {
          description: 'Publishes the winner as a new version, so that other replicas need not choose again.',
          invoke: {
            id: 'publishWinner',
            src: 'publishWinner',
            input: winnerInput,
            onDone: 'comparingClocks',
            onError: failureTransition,
          },
        },
      },
    },
    failed: {
      description: 'The database cannot be read or written; the disk may be full. Retries after a delay.',
      after: { retryDelay: 'resolving' },
    },
  },
});
