/** Tracks the faults that have begun and not yet ended, for invariants that hold only under some faults. */
import type { Fault } from '../scenario.ts';
import type { TraceEntry } from '../trace.ts';

export class ActiveFaults {
  readonly faults = new Set<Fault>();
  changedAtMs = 0;

  update(entry: TraceEntry): void {
    if (entry.type !== 'fault') return;
    this.changedAtMs = entry.atMs;
    if (entry.phase === 'begins' && 'forMs' in entry.value) this.faults.add(entry.value);
    else this.faults.delete(entry.value);
  }

  has(isMatch: (fault: Fault) => boolean): boolean {
    return [...this.faults].some(isMatch);
  }
}
