import { messageOf } from '../../cluster/errors.ts';
import type { RunningRegion } from '../../replication/process/region.ts';
import type { TransferProgress } from '../../replication/replica/context.ts';
import { buildRegionState, buildRegionStatus, isReadOnlyReplica } from '../../replication/replica/status.ts';
import { deferred } from '../../timing/promises.ts';
import type { Context } from '../context.ts';
import { type ExitCode, exitCodeOf, exitCodes } from '../exitCodes.ts';
import { inlineScreen, type Screen, waitForAbort } from '../terminal.ts';
import { formatSyncSummary, progressText } from './statusText.ts';

const redrawIntervalMs = 100;

export class SyncReporter {
  readonly #context: Context;
  readonly #isOnce: boolean;
  readonly #screen: Screen | undefined;
  readonly #firstFailure = deferred<unknown>();
  #region: RunningRegion | undefined;
  #lastDrawMs = 0;
  #lastMessage = '';

  constructor(context: Context, isOnce: boolean) {
    this.#context = context;
    this.#isOnce = isOnce;
    this.#screen = context.output.interactive ? inlineScreen(context.output) : undefined;
  }

  progress(progress: TransferProgress): void {
    const now = this.#context.clock.elapsed();
    if (this.#screen === undefined || now - this.#lastDrawMs < redrawIntervalMs) return;
    this.#lastDrawMs = now;
    this.#screen.draw([progressText(progress)]);
  }

  failed(error: unknown): void {
    const text = messageOf(error);
    if (text !== this.#lastMessage) this.#context.output.warn(text);
    this.#lastMessage = text;
    if (this.#isOnce) this.#firstFailure.resolve(error);
  }

  /** Called after each sync round. */
  round(): void {
    const { clock, output } = this.#context;
    if (this.#region === undefined) return;
    const { context: site } = this.#region;
    const state = { ...buildRegionState(site, clock.now()), isRunning: true, share: site.share };
    const text = formatSyncSummary({ ...state, may: isReadOnlyReplica(site) ? 'read' : 'write' });
    if (text === this.#lastMessage) return;
    this.#lastMessage = text;
    this.#screen?.draw([]);
    if (output.json) output.result(state, () => '');
    else output.message(text);
  }

  /** Resolves when the signal aborts or, with `--once`, after one complete sync. */
  async follow(region: RunningRegion, signal: AbortSignal): Promise<ExitCode> {
    this.#region = region;
    const { clock } = this.#context;
    if (!this.#isOnce) {
      await waitForAbort(signal);
      return exitCodes.ok;
    }
    const replication = region.system.actor('replication');
    const inSync = replication
      .waitFor(({ tags }) => [...tags].includes('equal'), { withinMs: Number.MAX_SAFE_INTEGER, signal })
      .then(() => undefined);
    const error = await Promise.race([inSync, this.#firstFailure.promise, waitForAbort(signal)]);
    if (error !== undefined) return exitCodeOf(error);
    this.round();
    const { due, may, queued } = buildRegionStatus(region.context, clock.now());
    return due + (may === 'read' ? 0 : queued) === 0 ? exitCodes.ok : exitCodes.failure;
  }

  close(): void {
    this.#screen?.close();
  }
}
