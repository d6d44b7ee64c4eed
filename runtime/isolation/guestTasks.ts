/** The tasks of a singleton that runs in a thread or process (the guest), as the drain in its host sees them. */
import type { Admission, DrainableTasks, RunningWork } from '../core/child/draining.ts';

/** A running task in a message to the host. */
export interface GuestTask extends RunningWork {
  readonly id: number;
}

const idsByWork = new WeakMap<RunningWork, number>();
let lastId = 0;

export const toGuestTask = (work: RunningWork): GuestTask => {
  const id = idsByWork.get(work) ?? ++lastId;
  idsByWork.set(work, id);
  return { id, limitMs: work.limitMs };
};

export class GuestTasks implements DrainableTasks {
  readonly #admission: Admission | undefined;
  readonly #send: (admissionMs: number) => void;
  #running: readonly GuestTask[] = [];
  /** Stands for the tasks that the guest has not reported yet, or that it may still start. */
  #unknownWork: RunningWork | undefined;
  #sentAdmissionMs: number | undefined;
  #isAwaitingReport = false;

  constructor(admission: Admission | undefined, send: (admissionMs: number) => void) {
    this.#admission = admission;
    this.#send = send;
  }

  listRunning(): readonly RunningWork[] {
    return this.#unknownWork === undefined ? this.#running : [...this.#running, this.#unknownWork];
  }

  review(): void {
    const admissionMs = this.#admission?.admissionMs;
    const isSettled = admissionMs === 0 && this.#sentAdmissionMs === 0;
    if (admissionMs === undefined || this.#isAwaitingReport || (isSettled && this.#running.length === 0)) return;
    if (!isSettled) this.#unknownWork = { limitMs: 0 };
    this.#sentAdmissionMs = admissionMs;
    this.#isAwaitingReport = true;
    this.#send(admissionMs);
  }

  onReport(running: readonly GuestTask[]): void {
    const known = new Map(this.#running.map((task) => [task.id, task]));
    this.#running = running.map((task) => known.get(task.id) ?? task);
    this.#isAwaitingReport = false;
    if (this.#sentAdmissionMs === 0) this.#unknownWork = undefined;
  }
}
