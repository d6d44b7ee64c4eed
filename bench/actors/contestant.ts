/** The interface of each implementation under test. An operation is not measured if its method is missing. */

export interface BenchSubject {
  /** Sends messages to one actor, and resolves when it has handled them. */
  send(messages: number): void | Promise<void>;
  /** Starts actors, and returns a function that stops them one by one. */
  spawn?(actors: number): StopActors | Promise<StopActors>;
  /** Crashes an actor and sends it a message. Returns the time in ms until the restarted actor has handled it. */
  restart?(): Promise<number>;
  /** Sends messages to one actor at a fixed rate for `ms`, and returns the CPU usage as a fraction of one core. */
  pace?(ms: number): Promise<number>;
}

export type StopActors = () => void | Promise<void>;

export interface SubjectOptions {
  /** The package.json from which the comparison libraries are resolved. */
  readonly comparisonManifest: string;
  /** Uses a bus over NATS instead of the in-memory bus. */
  readonly nats?: { readonly servers: string; readonly seed: string };
  /** The URL of the inspector server to which the benchmarked actor sends its events. */
  readonly viewer?: string;
}

export type SubjectFactory = (options: SubjectOptions) => BenchSubject | Promise<BenchSubject>;

/** Runs `action`, and resolves with the time in ms until it calls `onHandled`. */
export const timeUntilHandled = (action: (onHandled: () => void) => void): Promise<number> =>
  new Promise((resolve) => {
    const startMs = performance.now();
    action(() => resolve(performance.now() - startMs));
  });

/** The message rate at which the CPU overhead of a viewer is measured. */
const transitionsPerSecond = 500;
/** The tick is short enough for an even rate, but long enough to keep timer overhead low. */
const tickMs = 4;

/** Sends messages at a fixed rate for `ms`, and resolves with this process's CPU usage as a fraction of one core. */
export const createPacedSender =
  (send: () => void) =>
  (ms: number): Promise<number> =>
    new Promise((resolve) => {
      const startMs = performance.now();
      const cpuBefore = process.cpuUsage();
      let sentCount = 0;
      const timer = setInterval(() => {
        const elapsedMs = performance.now() - startMs;
        for (; sentCount < (elapsedMs * transitionsPerSecond) / 1_000; sentCount++) send();
        if (elapsedMs < ms) return;
        clearInterval(timer);
        const { user, system } = process.cpuUsage(cpuBefore);
        resolve((user + system) / 1_000 / elapsedMs);
      }, tickMs);
    });
