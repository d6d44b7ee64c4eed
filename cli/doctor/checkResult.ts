/** The result of one `isochron doctor` check, and a constructor for each status. */

export type CheckStatus = 'ok' | 'warn' | 'fail';

export interface CheckResult {
  readonly name: string;
  readonly status: CheckStatus;
  /** The finding. For `warn` and `fail`, it also says what to do. */
  readonly detail: string;
}

export const ok = (name: string, detail: string): CheckResult => ({ name, status: 'ok', detail });

export const warn = (name: string, detail: string): CheckResult => ({ name, status: 'warn', detail });

export const fail = (name: string, detail: string): CheckResult => ({ name, status: 'fail', detail });
