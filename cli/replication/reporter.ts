/** Prints the progress, summaries and failures of a running replica, and determines the command's exit code. */
import { messageOf } from '../../cluster/errors.ts';
import type { RunningReplica } from '../../replication/process/region.ts';
import type { TransferProgress } from '../../replication/replica/context.ts';
import { buildReplicaState, buildReplicaStatus, isReadOnlyReplica } from '../../replication/replica/status.ts';
import { deferred } from '../../timing/promises.ts';
import type { Context } from '../context.ts';
import { type ExitCode, exitCodeOf, exitCodes } from '../exitCodes.ts';
import { inlineScreen, type Screen, waitForAbort } from '../terminal.ts';
import { formatSyncSummary, progressText } from './statusText.ts';

const redrawIntervalMs = 100;

export class SyncReporter {
  readonly #context: Context;
  readonly #syncsOnce: boolean;
  readonly #screen: Screen | undefined;
  readonly #firstFailure = deferred<unknown>();
  #replica: RunningReplica | undefined;
  #lastDrawMs = 0;
  #lastMessage = '';

  constructor(context: Context, syncsOnce: boolean) {
    this.#context = context;
    this.#syncsOnce = syncsOnce;
    this.#screen = context.output.interactive ? inlineScreen(context.output) : undefined;
  }

  reportProgress(progress: TransferProgress): void {
    const now = this.#context.clock.elapsed();
    if (this.#screen === undefined || now - this.#lastDrawMs < redrawIntervalMs) return;
    this.#lastDrawMs = now;
    this.#screen.draw([progressText(progress)]);
  }

  reportFailure(error: unknown): void {
    const text = messageOf(error);
    if (text !== this.#lastMessage) this.#context.output.warn(text);
    this.#lastMessage = text;
    if (this.#syncsOnce) this.#firstFailure.resolve(error);
  }

  /** Prints the replica's summary after a sync round, unless it is unchanged. */
  reportRound(): void {
    const { clock, output } = this.#context;
    if (this.#replica === undefined) return;
    const { context: replicaContext } = this.#replica;
    const state = { ...buildReplicaState(replicaContext, clock.now()), isRunning: true, share: replicaContext.share };
    const text = formatSyncSummary({ ...state, may: isReadOnlyReplica(replicaContext) ? 'read' : 'write' });
    if (text === this.#lastMessage) return;
    this.#lastMessage = text;
    this.#screen?.draw([]);
    if (output.json) output.result(state, () => '');
    else output.message(text);
  }

  /** Resolves when the signal aborts or, with `--once`, after one complete sync. */
  async waitUntilDone(replica: RunningReplica, signal: AbortSignal): Promise<ExitCode> {
    this.#replica = replica;
    const { clock, output } = this.#context;
    if (!this.#syncsOnce) {
      await waitForAbort(signal);
      return exitCodes.ok;
    }
    const replication = replica.system.actor('replication');
    // The tag `equal` means that the replica is in sync with the server.
    const inSync = replication
      .waitFor(({ tags }) => [...tags].includes('equal'), { withinMs: Number.MAX_SAFE_INTEGER, signal })
      .then(() => undefined);
    const error = await Promise.race([inSync, this.#firstFailure.promise, waitForAbort(signal)]);
    if (error !== undefined) return exitCodeOf(error);
    // An interrupted replica may not know yet which changes it lacks, so its counts prove nothing.
    if (signal.aborted) return exitCodes.interrupted;
    this.reportRound();
    if (replica.context.coordinator.mayBeRemoved?.() === true) {
      output.warn(
        `this folder seems to have been removed from '${replica.share}': it was not given the latest key, so the other replicas reject its changes. Ask a member for a new invitation`,
      );
      return exitCodes.failure;
    }
    const { due: incomingCount, may: access, queued: outgoingCount } = buildReplicaStatus(replica.context, clock.now());
    // A read-only replica never sends its local changes, so they do not count as unfinished work.
    const unsentCount = outgoingCount + replica.context.skippedPaths.size;
    return incomingCount + (access === 'read' ? 0 : unsentCount) === 0 ? exitCodes.ok : exitCodes.failure;
  }

  close(): void {
    this.#screen?.close();
  }
}
