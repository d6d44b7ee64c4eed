/**
 * What the view of an actor shows: the newest step, or an older one that people look at. Steps are collected as they
 * come and shown at most ten times a second: nobody reads faster, and clicks are answered in between.
 */
import { errorText } from '../../../protocol/errors.ts';
import type { ActorAbout, InspectionEnvelope, Source } from '../source.ts';
import { type Step, StepHistory } from './history.ts';

const refreshMs = 100;
/** An actor that cannot be read may be restarting. */
const retryMs = 2_000;

export class StepRecorder {
  #history = new StepHistory();
  /** What happens before the past of the actor is known. */
  #waiting: InspectionEnvelope[] | undefined = [];
  #timer: ReturnType<typeof setTimeout> | undefined;
  #shownAtMs = 0;
  /** Number of the last step, from sources that count. After a gap the past is read again. */
  #number = Number.NaN;
  #read: () => void = () => {};

  /** Undefined until the actor was read. */
  about = $state.raw<ActorAbout>();
  /** Why it cannot be read. */
  trouble = $state.raw('');
  /** Oldest first. While people look at an older step, they stay as they are. */
  steps = $state.raw<readonly Step[]>([]);
  /** Place of the step that people look at; undefined: the newest, live. */
  at = $state.raw<number>();
  /** Steps that came since. */
  newer = $state.raw(0);
  /** Place of the first step that was not shown before. */
  fresh = $state.raw(0);
  /** How far the clock of this machine is ahead of the actor's, with the time that messages take, ms. */
  aheadMs = $state.raw(Number.POSITIVE_INFINITY);
  /** Finds a step at which the page stops, so that people can look at it. */
  isStop: (step: Step, before: Step | undefined) => boolean = () => false;
  /** A file is shown instead. */
  isTrace = $state.raw(false);

  readonly isLive = $derived(this.at === undefined);
  readonly index = $derived(this.at ?? this.steps.length - 1);
  readonly step = $derived<Step | undefined>(this.steps[this.index]);
  readonly before = $derived<Step | undefined>(this.steps[this.index - 1]);

  /** Collects what an actor did and does, until the returned function is called. */
  readonly follow = (source: Source, id: string): (() => void) => {
    let timer: ReturnType<typeof setTimeout> | undefined;
    let isOver = false;
    const read = async (): Promise<void> => {
      try {
        const found = await source.about(id);
        if (isOver) return;
        this.#begin(found);
        [this.about, this.trouble] = [found, ''];
      } catch (error) {
        if (isOver) return;
        this.trouble = errorText(error);
        timer = setTimeout(read, retryMs);
      }
    };
    this.#read = () => void read();
    this.#read();
    const unwatch = source.watch(id, this.#add);
    return () => {
      isOver = true;
      clearTimeout(timer);
      clearTimeout(this.#timer);
      unwatch();
    };
  };

  /** Begins with the past of the actor or, where nobody keeps it, with the state that was read. */
  #begin({ past = [], snapshot }: ActorAbout): void {
    const last = past.at(-1)?.number;
    const since = (this.#waiting ?? []).filter(({ number = 0 }) => last === undefined || number > last);
    this.#waiting = undefined;
    this.#number = since.at(-1)?.number ?? last ?? Number.NaN;
    this.#history = new StepHistory();
    const state = { type: '@xstate.actor', atMs: Date.now(), snapshot };
    for (const envelope of past.length + since.length === 0 ? [state] : [...past, ...since])
      this.#history.add(envelope);
    this.#show();
    this.fresh = this.steps.length;
  }

  readonly #add = (envelope: InspectionEnvelope): void => {
    if (this.#waiting !== undefined) return void this.#waiting.push(envelope);
    const { number = Number.NaN } = envelope;
    // The present state is told again after an interruption.
    if (number <= this.#number) return;
    if (number > this.#number + 1) {
      this.#waiting = [envelope];
      this.#read();
      return;
    }
    if (number > 0) this.#number = number;
    this.aheadMs = Math.min(this.aheadMs, Date.now() - envelope.atMs);
    this.#history.add(envelope);
    // Unlike frames, timers also run while the page is hidden.
    this.#timer ??= setTimeout(this.#show, Math.max(0, this.#shownAtMs + refreshMs - performance.now()));
  };

  /** Looks at an older step. After the last one it goes on live. */
  readonly look = (index: number): void => {
    if (index >= this.steps.length && !this.isTrace) this.live();
    else this.at = Math.max(0, Math.min(index, this.steps.length - 1));
  };

  readonly live = (): void => {
    if (this.isTrace) this.steps = [];
    this.isTrace = false;
    this.at = undefined;
    this.#show();
  };

  /** Shows the steps of a file until `live` is called. */
  readonly open = (envelopes: readonly InspectionEnvelope[]): void => {
    const history = new StepHistory();
    for (const envelope of envelopes) history.add(envelope);
    this.isTrace = true;
    this.steps = history.steps;
    this.at = 0;
    this.newer = 0;
  };

  readonly #show = (): void => {
    clearTimeout(this.#timer);
    this.#timer = undefined;
    this.#shownAtMs = performance.now();
    const { steps, count } = this.#history;
    if (this.isTrace) return;
    const shown = this.steps.at(-1)?.number ?? 0;
    this.newer = this.at === undefined ? 0 : count - shown;
    if (this.at !== undefined) return;
    this.steps = steps.slice();
    const fresh = steps.findIndex(({ number }) => number > shown);
    this.fresh = fresh < 0 ? steps.length : fresh;
    const found = this.steps.findIndex((step, i) => i >= this.fresh && this.isStop(step, this.steps[i - 1]));
    if (found >= 0) this.look(found);
  };
}
