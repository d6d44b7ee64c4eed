/**
 * Computes the queue positions of durable jobs (storage/dueTimes.ts). Positions follow the clock, so that those of
 * different processes are comparable, and run ahead of it while more than one job arrives in each `msPerPosition`.
 */
import { queuePositions } from '../../../storage/dueTimes.ts';

/** Positions last until the year 2096. */
const msPerPosition = 16;
/** Each step of priority is a head start of this many positions, which is five years. */
const priorityStep = 1e10;
const priorityMax = 9;

export const queuePositionAt = (timeMs: number): number =>
  Math.min(queuePositions.max, queuePositions.min + Math.floor(Math.max(0, timeMs) / msPerPosition));

export class PositionCounter {
  /** The initial value leaves room for all priorities, even if the clock has not been set. */
  #last = queuePositions.min + priorityMax * priorityStep;

  /** Returns the position for a new job, which is behind all others of its priority. */
  next(nowMs: number, priority = 0): number {
    this.#last = Math.min(queuePositions.max, Math.max(this.#last + 1, queuePositionAt(nowMs)));
    return this.#last - priority * priorityStep;
  }

  /** Notes a position that an earlier owner has assigned. */
  observe(position: number, nowMs: number): void {
    this.#last = Math.max(this.#last, this.withoutPriority(position, nowMs));
  }

  /** The priority is not stored in the index, so this assumes that the job has waited for less than two years. */
  withoutPriority(position: number, nowMs: number): number {
    const priority = Math.round((Math.max(this.#last, queuePositionAt(nowMs)) - position) / priorityStep);
    return position + Math.max(0, priority) * priorityStep;
  }
}
