/**
 * A child process that runs one implementation and measures it on request. Each implementation gets its own process, so
 * that its object shapes do not deoptimise the code of another.
 */
import type { BenchSubject, SubjectOptions, SubjectFactory } from './contestant.ts';

/** Binds an argument of a factory function. */
const bindOption =
  <T>(open: (option: T) => Promise<BenchSubject>, option: T): SubjectFactory =>
  () =>
    open(option);

/** Implementations are imported lazily, so that each process loads only its own. */
const subjectLoaders = {
  plain: async () => (await import('./raw.ts')).openPlainFunction,
  xstate: async () => (await import('./raw.ts')).openXState,
  rawThread: async () => bindOption((await import('./raw.ts')).openIsolated, 'thread'),
  rawProcess: async () => bindOption((await import('./raw.ts')).openIsolated, 'process'),
  isochron: async () => bindOption((await import('./isochron.ts')).openSupervised, { isMetered: false }),
  isochronMeasured: async () => bindOption((await import('./isochron.ts')).openSupervised, { isMetered: true }),
  isochronUnwatchable: async () => (await import('./isochron.ts')).openWithoutViewerCheck,
  isochronThread: async () => bindOption((await import('./isochron.ts')).openIsolated, 'thread'),
  isochronProcess: async () => bindOption((await import('./isochron.ts')).openIsolated, 'process'),
  watched: async () => (await import('./isochron.ts')).openWithViewer,
  inspected: async () => (await import('../inspect/isochron.ts')).open,
  inspectedByStately: async () => (await import('../inspect/stately.ts')).open,
} as const satisfies Record<string, () => Promise<SubjectFactory>>;
export type SubjectKind = keyof typeof subjectLoaders;

/** Costs per actor. */
export interface PerActorCost {
  readonly spawnMicros: number;
  readonly stopMicros: number;
  /** CPU time for start and stop, including garbage collection. */
  readonly cpuMicros: number;
  /** Heap usage while the actor is running. */
  readonly bytes: number;
}

/** The tasks that a participant process can run. */
export interface Tasks {
  open: (kind: SubjectKind, options: SubjectOptions) => undefined;
  /** Sends messages for `ms`, and returns the messages per second. */
  send: (ms: number) => number;
  /** Starts and stops `actors` actors, `times` times. */
  spawn: (actors: number, repetitions: number) => PerActorCost;
  /** Crashes an actor `times` times, and returns the time in ms from each crash to the first handled message. */
  restart: (times: number) => readonly number[];
  /** Sends messages at a fixed rate for `ms`, and returns the CPU usage as a fraction of one core. */
  pace: (ms: number) => number;
}
export type Task = keyof Tasks;
export interface ParticipantRequest {
  readonly task: Task;
  readonly args: readonly unknown[];
}
export type ParticipantReply = { readonly result: unknown } | { readonly error: string };

type TaskHandlers = {
  readonly [T in Task]: (...args: Parameters<Tasks[T]>) => Promise<ReturnType<Tasks[T]>>;
};

/** Number of messages between clock reads. It is also the maximum mailbox depth. */
const batchSize = 1_000;
const microsPerMs = 1_000;

let subject: BenchSubject | undefined;

const requireSubject = (): BenchSubject => {
  if (subject === undefined) throw new Error('no contestant is open');
  return subject;
};

/** `gc` exists only with `--expose-gc`. */
const collectGarbage = (): void => globalThis.gc?.();

const taskHandlers: TaskHandlers = {
  open: async (kind, options) => {
    const open = await subjectLoaders[kind]();
    subject = await open(options);
    return undefined;
  },

  send: async (ms) => {
    const implementation = requireSubject();
    const startMs = performance.now();
    let messages = 0;
    let nowMs = startMs;
    for (; nowMs - startMs < ms; nowMs = performance.now()) {
      const completion = implementation.send(batchSize);
      if (completion !== undefined) await completion;
      messages += batchSize;
    }
    return (messages * 1_000) / (nowMs - startMs);
  },

  spawn: async (actors, times) => {
    const { spawn } = requireSubject();
    if (spawn === undefined) throw new Error('this contestant does not measure spawn');
    collectGarbage();
    const heapBefore = process.memoryUsage().heapUsed;
    const cost = { spawnMs: 0, stopMs: 0, cpuMicros: 0 };
    let bytes = 0;
    for (let i = 0; i < times; i++) {
      const spawnCost = await measureCost(() => spawn(actors));
      if (i === times - 1) {
        collectGarbage();
        bytes = process.memoryUsage().heapUsed - heapBefore;
      }
      const stopCost = await measureCost(spawnCost.result);
      cost.spawnMs += spawnCost.ms;
      cost.stopMs += stopCost.ms;
      cost.cpuMicros += spawnCost.cpuMicros + stopCost.cpuMicros;
    }
    const totalActors = actors * times;
    return {
      spawnMicros: (cost.spawnMs * microsPerMs) / totalActors,
      stopMicros: (cost.stopMs * microsPerMs) / totalActors,
      cpuMicros: cost.cpuMicros / totalActors,
      bytes: bytes / actors,
    };
  },

  restart: async (times) => {
    const { restart } = requireSubject();
    if (restart === undefined) throw new Error('this contestant does not measure restart');
    const samples: number[] = [];
    for (let i = 0; i < times; i++) samples.push(await restart());
    return samples;
  },

  pace: (ms) => {
    const { pace } = requireSubject();
    if (pace === undefined) throw new Error('this contestant does not measure pace');
    return pace(ms);
  },
};

const measureCost = async <T>(
  run: () => T | Promise<T>,
): Promise<{ readonly result: T; readonly ms: number; readonly cpuMicros: number }> => {
  const cpuBefore = process.cpuUsage();
  const startMs = performance.now();
  const result = await run();
  const ms = performance.now() - startMs;
  const { user, system } = process.cpuUsage(cpuBefore);
  return { result, ms, cpuMicros: user + system };
};

const sendReply = (reply: ParticipantReply): void => void process.send?.(reply);

process.on('message', ({ task, args }: ParticipantRequest) => {
  const measure = taskHandlers[task] as (...args: readonly unknown[]) => Promise<unknown>;
  measure(...args).then(
    (result) => sendReply({ result }),
    (error: unknown) => sendReply({ error: error instanceof Error ? (error.stack ?? error.message) : String(error) }),
  );
});
process.on('disconnect', () => process.exit());
