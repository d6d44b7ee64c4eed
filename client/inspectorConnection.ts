/**
 * Connects an inspected application to the web UI server. Events for its actors arrive as server-sent events, and
 * reports are posted in batches. While the server is down, the client retries with backoff and only tracks which actors
 * exist.
 */
import type { Program, ProgramExitReport, ProgramMessage } from '../protocol/programs/reports.ts';
import { Recorder } from '../runtime/inspect/recorder.ts';
import type { Sanitize } from '../runtime/inspect/reportWriter.ts';
import { backoffMs } from '../timing/backoff.ts';
import { http } from './inspectHttp.ts';

/** Delay before a step is reported, so that consecutive steps are batched into one report. */
const batchDelayMs = 10;
/** Minimum interval between two reports. */
const reportIntervalMs = 100;
const retryMsMin = 500;

export type InspectionEvent = Parameters<Recorder['observe']>[0];

export class InspectorConnection {
  readonly #url: string;
  readonly #processInfo: Program;
  readonly #recorder: Recorder;
  /** Whether the web UI is connected. Undefined until the first connection attempt completes. */
  #isConnected: boolean | undefined;
  #isReporting = false;
  #hasChanges = false;
  #reportedAtMs = 0;
  #retryCount = 0;
  #reportCount = 0;
  /** Reports that the server has not acknowledged yet. */
  readonly #unacknowledgedReports = new Set<string>();
  /** The exit code that was last reported. */
  #reportedExitCode: number | undefined;

  constructor(url: string, program: Program, sanitize: Sanitize | undefined) {
    this.#url = url;
    this.#processInfo = program;
    const onWork = (): void => this.#scheduleReport();
    this.#recorder = new Recorder({ program: program.id, now: Date.now, sanitize, onWork });
    unrefTimeout(0, () => void this.#connect());
    http.onExit({
      url: `${url}/programs/reports`,
      reportExit: (code) => {
        if (this.#isConnected) void this.#report({ code });
      },
      finalReports: (code, error) => {
        if (this.#isConnected === false) return [];
        const errorFields = error === undefined ? {} : { error: this.#recorder.serializeError(error) };
        const exitReport = code === undefined ? undefined : { code, ...errorFields };
        return [...this.#unacknowledgedReports, this.#nextReport(exitReport) ?? []].flat();
      },
    });
  }

  get observe(): Recorder['observe'] {
    return this.#recorder.observe;
  }

  async #connect(): Promise<void> {
    const onOpen = (): void => {
      this.#isConnected = true;
      this.#retryCount = 0;
      this.#recorder.begin();
    };
    const encodedProcessInfo = encodeURIComponent(JSON.stringify(this.#processInfo));
    try {
      await http.listen(`${this.#url}/programs/inbox?program=${encodedProcessInfo}`, onOpen, (text) =>
        this.#receive(text),
      );
    } catch {
      // The web UI server is not running; retry below.
    }
    if (this.#isConnected) this.#recorder.pause();
    this.#isConnected = false;
    const retryMs = backoffMs(this.#retryCount++, { minMs: retryMsMin, maxMs: http.retryMsMax });
    unrefTimeout(retryMs, () => void this.#connect());
  }

  #receive(text: string): void {
    const message = JSON.parse(text) as ProgramMessage;
    // Use a timer so that an exception thrown by the application's event handler is not caught here.
    unrefTimeout(0, () => {
      const reply = this.#recorder.handleMessage(message);
      // If the web UI has gone away, nothing is waiting for this reply any more.
      if (reply !== undefined) http.post(`${this.#url}/programs/answers`, JSON.stringify(reply)).catch(() => {});
    });
  }

  #scheduleReport(): void {
    this.#hasChanges = true;
    if (!this.#isConnected || this.#isReporting) return;
    this.#isReporting = true;
    unrefTimeout(
      Math.max(batchDelayMs, this.#reportedAtMs + reportIntervalMs - performance.now()),
      () => void this.#report(),
    );
  }

  async #report(exitReport?: ProgramExitReport): Promise<void> {
    this.#hasChanges = false;
    this.#reportedAtMs = performance.now();
    const body = this.#nextReport(exitReport);
    if (body !== undefined) {
      this.#unacknowledgedReports.add(body);
      // A failure can be ignored: the event stream then closes too, and the next connection reports all actors again.
      await http.post(`${this.#url}/programs/reports`, body).catch(() => {});
      this.#unacknowledgedReports.delete(body);
    }
    this.#isReporting = false;
    if (this.#hasChanges) this.#scheduleReport();
  }

  /** Builds the next report, or returns undefined if nothing has changed. */
  #nextReport(exitReport: ProgramExitReport | undefined): string | undefined {
    const changes = this.#recorder.take();
    if (changes === undefined && (exitReport === undefined || exitReport.code === this.#reportedExitCode))
      return undefined;
    this.#reportedExitCode = exitReport?.code;
    return JSON.stringify({
      program: this.#processInfo,
      envelopes: [],
      ...changes,
      number: ++this.#reportCount,
      end: exitReport,
    });
  }
}

/** Starts a timer that does not keep Node.js running. */
const unrefTimeout = (delayMs: number, run: () => void): void => {
  const timer: { unref?(): void } | number = setTimeout(run, delayMs);
  if (typeof timer === 'object') timer.unref?.();
};
