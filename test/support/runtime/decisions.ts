/** Child specs and exit reasons for the tests of the supervision rules. */
import type { ChildRules } from '../../../runtime/supervisor/model.ts';

export const shutdown = { type: 'shutdown' } as const;

export const child = (id: string, rules: Partial<ChildRules> = {}): ChildRules => ({
  id,
  kind: 'worker',
  restart: 'permanent',
  shutdown: 5_000,
  significant: false,
  backoff: { minMs: 0, maxMs: 0, jitter: 0, resetAfterMs: 1_000 },
  failures: [],
  isolation: 'inline',
  promoteAfter: undefined,
  ...rules,
});
