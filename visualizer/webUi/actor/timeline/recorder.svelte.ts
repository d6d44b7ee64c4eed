/**
 * The reactive state behind the actor view: the collected steps and the selected one. Updates are throttled to ten per
 * second, so that a busy actor does not make the UI unresponsive.
 */
import { uiErrorText } from '../../commands/outcome.ts';
import type { ActorDataSource, ActorInfo, InspectionEnvelope } from '../../source.ts';
import type { Breakpoint } from './breakpoint.ts';
import { type Step, StepHistory } from './history.ts';

const refreshMs = 100;
/** Loading is retried, because the actor may be restarting. */
const retryMs = 2_000;

export class StepRecorder {
  #history = new StepHistory();
  /** Live envelopes are buffered here until the history has loaded. */
  #bufferedEnvelopes: InspectionEnvelope[] | undefined = [];
  #timer: ReturnType<typeof setTimeout> | undefined;
  #flushedAtMs = 0;
  /** The number of the last step, if the source numbers its steps. A gap triggers a reload of the history. */
  #lastStepNumber = Number.NaN;
  #reload: () => void = () => {};

  /** The actor's description, or undefined until it has loaded. */
  actorInfo = $state.raw<ActorInfo>();
  /** The reason why the actor could not be loaded. */
  errorMessage = $state.raw('');
  /** The steps, oldest first. They are frozen while an earlier step is selected. */
  steps = $state.raw<readonly Step[]>([]);
  /** The index of the selected step, or undefined while the view is live. */
  selectedIndex = $state.raw<number>();
  /** The number of steps that have arrived since the view was paused. */
  newerCount = $state.raw(0);
  /** The index of the first step added by the latest update. */
  firstNewIndex = $state.raw(0);
  /** How far the browser's clock is ahead of the actor's clock, including network latency. */
  clockOffsetMs = $state.raw(Number.POSITIVE_INFINITY);
  #isBreakpointHit: Breakpoint['isHit'] = () => false;
  /** Whether a trace file is being shown instead of the live actor. */
  isTrace = $state.raw(false);

  readonly isLive = $derived(this.selectedIndex === undefined);
  readonly index = $derived(this.selectedIndex ?? this.steps.length - 1);
  readonly step = $derived<Step | undefined>(this.steps[this.index]);
  readonly previousStep = $derived<Step | undefined>(this.steps[this.index - 1]);

  /** Loads an actor's history and follows it live. Returns a function that unsubscribes. */
  readonly follow = (source: ActorDataSource, id: string): (() => void) => {
    let timer: ReturnType<typeof setTimeout> | undefined;
    let isClosed = false;
    const loadActor = async (): Promise<void> => {
      try {
        const actorInfo = await source.fetchInfo(id);
        if (isClosed) return;
        this.#loadHistory(actorInfo);
        this.actorInfo = actorInfo;
        this.errorMessage = '';
      } catch (error) {
        if (isClosed) return;
        this.errorMessage = uiErrorText(error);
        timer = setTimeout(loadActor, retryMs);
      }
    };
    this.#reload = () => void loadActor();
    this.#reload();
    const unwatch = source.watch(id, this.#onEnvelope);
    return () => {
      isClosed = true;
      clearTimeout(timer);
      clearTimeout(this.#timer);
      unwatch();
    };
  };

  /** Starts from the actor's history, or from its current snapshot if there is no history. */
  #loadHistory({ recentSteps = [], snapshot }: ActorInfo): void {
    const lastStoredNumber = recentSteps.at(-1)?.number;
    // Recorded steps and live steps are numbered independently, so timestamps are used to find the overlap.
    const lastRecordedMs = recentSteps.findLast(({ isRecorded }) => isRecorded)?.atMs ?? Number.NEGATIVE_INFINITY;
    const newerEnvelopes = (this.#bufferedEnvelopes ?? []).filter(
      ({ atMs, number = 0 }) => atMs > lastRecordedMs && (lastStoredNumber === undefined || number > lastStoredNumber),
    );
    this.#bufferedEnvelopes = undefined;
    this.#lastStepNumber = newerEnvelopes.at(-1)?.number ?? lastStoredNumber ?? Number.NaN;
    this.#history = new StepHistory();
    const currentState = { type: '@xstate.actor', atMs: Date.now(), snapshot };
    for (const envelope of recentSteps.length + newerEnvelopes.length === 0
      ? [currentState]
      : [...recentSteps, ...newerEnvelopes])
      this.#history.add(envelope);
    this.#flush();
    this.firstNewIndex = this.steps.length;
  }

  readonly #onEnvelope = (envelope: InspectionEnvelope): void => {
    if (this.#bufferedEnvelopes !== undefined) return void this.#bufferedEnvelopes.push(envelope);
    const { number = Number.NaN } = envelope;
    // Skips duplicates, because the source repeats its latest step after a reconnect.
    if (number <= this.#lastStepNumber) return;
    if (number > this.#lastStepNumber + 1) {
      this.#bufferedEnvelopes = [envelope];
      this.#reload();
      return;
    }
    if (number > 0) this.#lastStepNumber = number;
    this.clockOffsetMs = Math.min(this.clockOffsetMs, Date.now() - envelope.atMs);
    this.#history.add(envelope);
    // A timer schedules the update, because animation frames stop in a background tab.
    this.#timer ??= setTimeout(this.#flush, Math.max(0, this.#flushedAtMs + refreshMs - performance.now()));
  };

  /** Selects a step. Moving past the last step returns to the live view. */
  readonly selectStep = (index: number): void => {
    if (index >= this.steps.length && !this.isTrace) this.goLive();
    else this.selectedIndex = Math.max(0, Math.min(index, this.steps.length - 1));
  };

  readonly goLive = (): void => {
    if (this.isTrace) this.steps = [];
    this.isTrace = false;
    this.selectedIndex = undefined;
    this.#flush();
  };

  /** Sets the breakpoint, and pauses at once if its condition is already true. */
  setBreakpoint({ isHit }: Breakpoint): void {
    this.#isBreakpointHit = isHit;
    if (this.isLive && this.step !== undefined && isHit(this.step, undefined)) this.selectStep(this.index);
  }

  /** Shows the steps from a trace file until `goLive` is called. */
  readonly openTrace = (envelopes: readonly InspectionEnvelope[]): void => {
    const history = new StepHistory();
    for (const envelope of envelopes) history.add(envelope);
    this.isTrace = true;
    this.steps = history.steps;
    this.selectedIndex = 0;
    this.newerCount = 0;
  };

  readonly #flush = (): void => {
    clearTimeout(this.#timer);
    this.#timer = undefined;
    this.#flushedAtMs = performance.now();
    const { steps, count } = this.#history;
    if (this.isTrace) return;
    const lastShownNumber = this.steps.at(-1)?.number ?? 0;
    this.newerCount = this.selectedIndex === undefined ? 0 : count - lastShownNumber;
    if (this.selectedIndex !== undefined) return;
    this.steps = steps.slice();
    const firstNewIndex = steps.findIndex(({ number }) => number > lastShownNumber);
    this.firstNewIndex = firstNewIndex < 0 ? steps.length : firstNewIndex;
    const breakpointIndex = this.steps.findIndex(
      (step, i) =>
        i >= Math.max(1, this.firstNewIndex) && !step.isRecorded && this.#isBreakpointHit(step, this.steps[i - 1]),
    );
    if (breakpointIndex >= 0) this.selectStep(breakpointIndex);
  };
}
