/**
 * Restricts `Log` to the event table, for this repository's type check only. A log call that fails to compile needs an
 * entry in `runtime/observability/log/events/`, or must pass the level and fields of its entry.
 */
import type { LogEvents } from '../../runtime/observability/log/events/index.ts';

declare module '../../runtime/world/world.ts' {
  interface LogChecks {
    readonly events: LogEvents;
  }
}
