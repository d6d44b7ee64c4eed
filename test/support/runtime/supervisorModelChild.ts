/**
 * A child in the reference model (supervisorModel.ts). It has the fields of OTP's `#child` record plus Isochron's
 * extensions.
 */

import type { ExitReason, Isolation } from '../../../index.ts';
import type { ChildRules } from '../../../runtime/supervisor/model.ts';

/**
 * OTP's `#child.pid`. It is a number while the child runs, `queued` if it starts in the next round, and `restarting`
 * during its backoff.
 */
export type Pid = number | 'undefined' | 'restarting' | 'queued';

export interface Child {
  rules: ChildRules;
  pid: Pid;
  starts: number;
  restarts: number;
  failures: number;
  upSinceMs: number | undefined;
  isolation: Isolation;
  resume: boolean;
  lastExit: ExitReason | undefined;
  ignored: boolean;
  /**
   * What triggered the next start: the initial startup, a `start_child` or `restart_child` call, or the supervisor
   * itself.
   */
  attempt: 'init' | 'start_child' | 'restart_child' | 'supervisor';
}

export const newChild = (rules: ChildRules, pid: Pid, attempt: Child['attempt']): Child => ({
  rules,
  pid,
  starts: 0,
  restarts: 0,
  failures: 0,
  upSinceMs: undefined,
  isolation: rules.isolation,
  resume: false,
  lastExit: undefined,
  ignored: false,
  attempt,
});

export const abnormal = (reason: ExitReason): boolean => reason.type !== 'normal' && reason.type !== 'shutdown';

/** Returns the remedy of the first matching failure rule. */
export const remedyFor = (child: Child, reason: ExitReason): string => {
  if (!abnormal(reason)) return 'restart';
  const at = reason.type === 'error' || reason.type === 'hung' ? reason.at : undefined;
  for (const rule of child.rules.failures) {
    if (rule.reasons && !rule.reasons.includes(reason.type)) continue;
    if (rule.codes && !(reason.type === 'error' && rule.codes.includes(reason.code))) continue;
    if (rule.events && !(at && rule.events.includes(at.event))) continue;
    if (rule.states) {
      const parts = at?.state.split('.') ?? [];
      const beginnings = parts.map((_, index) => parts.slice(0, index + 1).join('.'));
      if (!rule.states.some((state) => beginnings.includes(state))) continue;
    }
    return rule.remedy;
  }
  return 'restart';
};
