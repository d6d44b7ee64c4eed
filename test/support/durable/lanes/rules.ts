/**
 * The guarantees of lanes, as checks of a finished history. Each one yields a sentence for every violation. The checks
 * span restarts, and so show that a new owner rebuilds the same jobs, positions and rules. The driver checks liveness.
 */
import { isDeepStrictEqual } from 'node:util';
import { type Attempt, type History, type Job, latenessMs, overlaps } from './history.ts';
import { laneNames } from './scenario.ts';

/** Times have a fraction that orders the events of one millisecond, and the runtime rounds its own. */
const roundingMs = 1;

type StartRule = (history: History, attempt: Attempt, earlierInLane: readonly Attempt[]) => Iterable<string>;

const obeysLimits: StartRule = function* (history, { job: { lane }, startMs, process }, earlierInLane) {
  // A handover aborts the attempts that outlast its drain, and does not wait for one that ignores its signal.
  const isAbandoned = (other: Attempt) => other.process !== process && other.abortedMs < startMs;
  const runningCount = earlierInLane.filter((other) => other.endMs > startMs && !isAbandoned(other)).length;
  if (runningCount >= Math.max(...history.limitsOf(lane, startMs).concurrencies))
    yield `exceeds the concurrency, because ${runningCount} other attempts are running`;
  const previousMs = earlierInLane.at(-1)?.startMs;
  const intervalMs = previousMs && Math.min(...history.limitsOf(lane, previousMs, startMs).intervalsMs);
  if (previousMs && intervalMs && startMs - previousMs + roundingMs / 2 < intervalMs)
    yield `exceeds the rate, because the previous start was at ${Math.floor(previousMs)} ms`;
  if (!history.valuesOf(lane, 'setPaused', false, startMs).includes(false)) yield 'follows a confirmed pause';
};

const isDue: StartRule = function* (history, attempt) {
  const { job, startMs } = attempt;
  if (startMs + roundingMs < job.calledMs + job.delayMs) yield 'precedes the end of its delay';
  if (history.mustBeRemoved(job, startMs)) yield 'follows its confirmed cancellation';
  const previous = job.attempts[job.attempts.indexOf(attempt) - 1];
  if (previous === undefined || history.isDisturbed(job.attempts[0]?.startMs ?? 0, startMs)) return;
  if (history.mayBeResent(job, 0, startMs)) return;
  if (previous.isLast || previous.outcome === undefined) yield 'repeats the job without a fault or a resend';
  else if (startMs + roundingMs < history.retryDueMs(previous)) yield 'precedes the end of its backoff';
};

const isOlder = (history: History, job: Job, than: Job): boolean => {
  const isEarlierCall = job.sender === than.sender && job.number < than.number && job.delayMs === 0;
  if (history.isOrdered(job.lane) && isEarlierCall && job.attempts.length > 0) return true;
  return history.joinedMs(job) + roundingMs < than.calledMs + than.delayMs;
};

const keepsOrder: StartRule = function* (history, { job, startMs }) {
  if (!history.isOrdered(job.lane)) return;
  const resends = history.commandsOf(job.lane, 'resend');
  const previous = job.attempts.findLast((attempt) => attempt.startMs < startMs);
  const isResent = previous?.isLast && !history.isDisturbed(job.attempts[0]?.startMs ?? 0, startMs);
  const resentMs = (isResent && resends.find(({ endMs }) => endMs > previous.endMs)?.startMs) || 0;
  for (const other of history.jobs) {
    if (other === job || other.lane !== job.lane) continue;
    const last = other.attempts.findLast((attempt) => attempt.startMs < startMs);
    const next = other.attempts.find((attempt) => attempt.startMs > startMs);
    if (last === undefined && !isOlder(history, other, job) && history.joinedMs(other) > resentMs) continue;
    // A job that runs again had not ended, even if its last attempt had succeeded.
    const runsAgain = next !== undefined && !history.mayBeResent(other, last?.endMs ?? 0, next.startMs);
    if (runsAgain || !history.mayHaveEnded(other, startMs)) yield `overtakes the unfinished job ${other.number}`;
  }
};

/** A job is chosen some time before it starts, so only jobs that were waiting before that choice count as overtaken. */
const keepsPriorities: StartRule = function* (history, attempt, earlierInLane) {
  const { job, startMs, process } = attempt;
  if (job.lane === null || job.attempts[0] !== attempt || history.isDisturbed(job.calledMs, startMs, 'storage')) return;
  // A drain starts only the jobs that running tasks are waiting for.
  if (job.isAwaited && !history.isOrdered(job.lane) && history.isDisturbed(startMs, startMs, 'restart')) return;
  // A pause does not withdraw a job that is already waiting for a worker.
  const wasHeldUntil = (resumedMs: number) =>
    !history.valuesOf(job.lane, 'setPaused', false, job.calledMs, resumedMs).includes(false);
  const resumptionsMs = history.commandsOf(job.lane, 'setPaused').map((command) => command.startMs - 2 ** -20);
  const { concurrencies } = history.limitsOf(job.lane, job.calledMs, startMs);
  // With one slot, the choice follows the end of the previous attempt, even if that was in another process.
  const previous = Math.max(...concurrencies) === 1 ? earlierInLane.at(-1) : undefined;
  const chosenMs = Math.max(
    job.calledMs + job.delayMs - roundingMs,
    history.launchesMs.get(process) ?? 0,
    previous?.endMs ?? 0,
    ...resumptionsMs.filter((atMs) => atMs < startMs && wasHeldUntil(atMs)),
  );
  const precedes = (other: Job): boolean =>
    other.priority === job.priority ? isOlder(history, other, job) : other.priority > job.priority;
  const overtaken = history.jobs.filter(
    (other) =>
      other.lane === job.lane &&
      precedes(other) &&
      history.mustWait(other, chosenMs, startMs) &&
      !history.isDisturbed(other.calledMs, startMs, 'storage'),
  );
  // The jobs that are loaded together may reach their workers in any order.
  if (overtaken.length >= Math.min(history.scenario.workers, Math.max(...concurrencies)))
    yield `overtakes the jobs ${overtaken.map(({ number }) => number)}, which are older or have a higher priority`;
};

const hadItsTurn: StartRule = function* (history, { job: { lane }, startMs, process }) {
  if (lane === null || history.isDisturbed(startMs, startMs)) return;
  const { workers } = history.scenario;
  const earlier = history.attempts.filter((other) => other.process === process && other.startMs < startMs);
  const wasReadyFrom = (fromMs: number) => history.mustBeReady(lane, fromMs, startMs - roundingMs);
  // When a lane becomes ready, each worker may have one job that is about to start and one that is loaded ahead. Another
  // lane then has one more turn, and the other workers' next jobs may be loaded faster.
  const startsMax = 2 * workers + 1 + 2 * (workers - 1);
  for (const other of laneNames) {
    const excess = earlier.filter(({ job }) => job.lane === other).at(-1 - startsMax);
    if (other !== lane && excess !== undefined && wasReadyFrom(excess.startMs))
      yield `has waited for more than ${startsMax} starts of the lane ${other}`;
  }
  const idleFromMs = startMs - latenessMs;
  const busyCount = earlier.filter((other) => overlaps(other, idleFromMs - latenessMs, startMs)).length;
  if (busyCount < workers && wasReadyFrom(idleFromMs))
    yield 'is late, although its lane was ready and a worker was free';
};

function* checkStatuses(history: History): Iterable<string> {
  for (const { lane, status, startMs, endMs } of history.statuses) {
    const subject = `at ${Math.floor(startMs)} ms, the status of ${lane} is ${JSON.stringify(status)}`;
    if (!history.valuesOf(lane, 'setPaused', false, startMs, endMs).includes(status.isPaused))
      yield `${subject}, but isPaused should be ${!status.isPaused}`;
    const limits = history.effectiveLimitsOf(lane, startMs, endMs);
    if (!limits.some((one) => isDeepStrictEqual(one, status.limits)))
      yield `${subject}, but its limits should be one of ${JSON.stringify(limits)}`;
    if (history.isDisturbed(startMs, endMs + latenessMs)) continue;
    const jobs = history.jobs.filter((job) => job.lane === lane && job.calledMs + job.delayMs < endMs + roundingMs);
    const mustRun = (job: Job) =>
      job.attempts.some((one) => one.startMs < startMs && one.endMs > endMs) && !history.mayBeRemoved(job, endMs);
    // A job that is removed just before its start has had a worker, but no attempt.
    const mayRun = (job: Job) =>
      job.attempts.some((one) => overlaps(one, startMs - latenessMs, endMs + latenessMs)) ||
      history.commands.some((one) => one.lane === lane && overlaps(one, startMs, endMs + latenessMs));
    const mustWait = (job: Job) => history.mustWait(job, startMs, endMs) && !mayRun(job);
    const mayWait = (job: Job) => !mustRun(job) && !history.mustHaveEnded(job, startMs);
    for (const [name, must, may] of [
      ['running', mustRun, mayRun],
      ['waiting', mustWait, mayWait],
    ] as const) {
      const [min, max] = [jobs.filter(must).length, jobs.filter(may).length];
      if (status[name] < min || status[name] > max) yield `${subject}, but ${min} to ${max} jobs are ${name}`;
    }
  }
}

export function* findViolations(history: History): Iterable<string> {
  for (const [index, attempt] of history.attempts.entries()) {
    const { job, startMs } = attempt;
    const earlierInLane = history.attempts.slice(0, index).filter((other) => other.job.lane === job.lane);
    for (const rule of [obeysLimits, isDue, keepsOrder, keepsPriorities, hadItsTurn])
      for (const text of rule(history, attempt, earlierInLane))
        yield `at ${Math.floor(startMs)} ms, the start of job ${job.number} ${text}`;
  }
  yield* checkStatuses(history);
  for (const { text, startMs, endMs } of history.rejections)
    if (!history.isDisturbed(startMs, endMs)) yield `at ${Math.floor(endMs)} ms, without a fault, ${text}`;
}
