/**
 * Watches the dispatches of durable actors. While a handler is merely slow, it sends the process's heartbeats, so that no
 * peer runs the event again. After `hungAfterMs`, it records which event hangs and kills the process.
 *
 * A dispatch is one synchronous run of an actor's code, and a watch covers one keyed definition or singleton. Its
 * `standIn` says how to reach the storage on behalf of the blocked main thread: through NATS (`shared`) or a file
 * (`local`).
 */
import { writeFileSync } from 'node:fs';
import { errorText } from '../../../protocol/errors.ts';
import type { BrokerWatchdogSettings, HungDispatch } from '../../../storage/actorStorage.ts';
import type { Clock } from '../../../timing/clock.ts';
import { deadline, every } from '../../../timing/waiting.ts';
import { HangDetector } from '../activityBoard.ts';
import { DispatchBoard } from '../dispatchBoard.ts';
import type { DispatchWatch, MessageFromWatchdog } from '../messages.ts';
import { killProcess, stderr, write } from './process.ts';
import { WatchdogNatsLink } from './standInLink.ts';

const tickMs = 100;
/** While dispatches are slow, the watchdog sends a heartbeat for the main thread once per this many ticks. */
const ticksPerHeartbeat = 3;
/** The main thread counts as slow if it is in a dispatch and has started fewer than this many since the last check. */
const healthyDispatchesPerTickMin = 20;
const recordTimeoutMs = 3_000;

interface RunningWatch extends Pick<DispatchWatch, 'unit' | 'hungAfterMs' | 'standIn'> {
  readonly detector: HangDetector;
  readonly link: WatchdogNatsLink | undefined;
}

export class DispatchMonitor {
  readonly #board: DispatchBoard;
  readonly #clock: Clock;
  readonly #report: (message: MessageFromWatchdog) => void;
  readonly #watches = new Map<number, RunningWatch>();
  /** The NATS connections by credentials. Monitoring jobs with the same credentials share a connection. */
  readonly #links = new Map<string, WatchdogNatsLink>();
  #tickController = new AbortController();
  #lastDispatchCount = 0;
  #busyTicks = 0;

  constructor(sharedMemory: SharedArrayBuffer, clock: Clock, report: (message: MessageFromWatchdog) => void) {
    this.#board = new DispatchBoard(sharedMemory);
    this.#clock = clock;
    this.#report = report;
  }

  /** Runs a watch until the signal aborts. */
  add(watchId: number, { unit, hungAfterMs, standIn }: DispatchWatch, signal: AbortSignal): void {
    if (this.#watches.size === 0) {
      this.#tickController = new AbortController();
      every(this.#clock, tickMs, () => this.#tick(), this.#tickController.signal);
    }
    const link = standIn?.kind === 'shared' ? this.#getOrOpenLink(standIn) : undefined;
    const detector = new HangDetector(hungAfterMs, this.#board.count, this.#clock.elapsed(), tickMs);
    this.#watches.set(watchId, { unit, hungAfterMs, standIn, detector, link });
    signal.addEventListener('abort', () => this.#remove(watchId));
  }

  #remove(watchId: number): void {
    this.#watches.delete(watchId);
    if (this.#watches.size === 0) this.#tickController.abort();
    for (const [credentialsKey, link] of this.#links) {
      if (this.#findWatchIdByLink(link) !== undefined) continue;
      link.close();
      this.#links.delete(credentialsKey);
    }
  }

  #findWatchIdByLink(link: WatchdogNatsLink): number | undefined {
    return [...this.#watches].find(([, watch]) => watch.link === link)?.[0];
  }

  #getOrOpenLink({ clientSource: source, credentials }: BrokerWatchdogSettings): WatchdogNatsLink {
    const credentialsKey = JSON.stringify(credentials);
    // The report is deferred, because the first failure may occur before `add` has registered the watch.
    const onFailure = (error: string): void =>
      this.#clock.soon(() => this.#report({ number: this.#findWatchIdByLink(link) ?? 0, error }));
    const link =
      this.#links.get(credentialsKey) ?? new WatchdogNatsLink({ source, credentials, clock: this.#clock, onFailure });
    this.#links.set(credentialsKey, link);
    return link;
  }

  #tick(): void {
    const { watch: activeWatchId, count: dispatchCount, isDebugged } = this.#board;
    const isBusy =
      this.#watches.has(activeWatchId) && dispatchCount - this.#lastDispatchCount < healthyDispatchesPerTickMin;
    this.#busyTicks = isBusy ? this.#busyTicks + 1 : 0;
    this.#lastDispatchCount = dispatchCount;
    for (const [watchId, watch] of this.#watches) {
      const { detector, standIn, link } = watch;
      if (detector.check(dispatchCount, watchId !== activeWatchId || isDebugged, this.#clock.elapsed())) {
        void this.#reportHangAndKill(watch);
        return;
      }
      if (isBusy && this.#busyTicks % ticksPerHeartbeat === 0 && standIn?.kind === 'shared')
        void link?.use((connection) => this.#watches.has(watchId) && connection.sendHeartbeat(standIn));
    }
  }

  async #reportHangAndKill(watch: RunningWatch): Promise<void> {
    this.#tickController.abort();
    const { eventType, ...dispatch } = this.#board.dispatch();
    const event = eventType === '' ? 'a timer or the result of a task' : `the event ${JSON.stringify(eventType)}`;
    write(
      stderr,
      `isochron: ${watch.unit}/${dispatch.token} hung on ${event} for ${watch.hungAfterMs} ms, so this process is killed and the event is quarantined. If the handler is only slow, raise hungAfterMs\n`,
    );
    try {
      await deadline(this.#clock, recordTimeoutMs, () => recordHang(watch, dispatch));
    } catch (error) {
      // The hang could not be stored, so the event will be quarantined only after it has killed two more processes.
      write(stderr, `isochron: the hang was not recorded, so the event may run again: ${errorText(error)}\n`);
    }
    killProcess({ withGroup: false });
  }
}

const recordHang = async ({ standIn, link }: RunningWatch, dispatch: HungDispatch): Promise<void> => {
  if (standIn?.kind === 'local') writeFileSync(standIn.verdictFile, `${dispatch.token} ${dispatch.eventId}`);
  if (standIn?.kind !== 'shared') return;
  const isRecorded = await link?.use((connection) => connection.reportHang(standIn, dispatch));
  if (!isRecorded) throw new Error('the NATS server did not confirm it');
};
