/** The reasons for which a supervised child exits. */

/** Why a child exited. Inline, thread and process children report the same reasons, so the same restart rules apply. */
export type ExitReason =
  | { readonly type: 'normal' }
  | {
      readonly type: 'shutdown';
      /** Set if a supervisor exited because this child failed too often. It is absent after a requested shutdown. */
      readonly gaveUp?: { readonly id: string; readonly reason: ExitReason } | undefined;
    }
  | { readonly type: 'killed'; readonly signal: string }
  | {
      readonly type: 'error';
      readonly code: string;
      readonly message: string;
      /**
       * The error's name and message, the application's stack frames and the error's causes, with secrets redacted.
       * Like the `stack` of an `Error`, it is not enumerable, and so does not appear in JSON.
       */
      readonly stack?: string | undefined;
      /** For an actor: the state that it was in and the event that it was handling. */
      readonly at?: { readonly state: string; readonly event: string } | undefined;
    }
  | { readonly type: 'timeout'; readonly waitedMs: number }
  | {
      readonly type: 'hung';
      /** What blocked the event loop, if the watchdog saw it. Undefined if the whole thread or process was frozen. */
      readonly at?: { readonly actor: string; readonly state: string; readonly event: string } | undefined;
    }
  | { readonly type: 'outOfMemory' };

export const isAbnormal = (reason: ExitReason): boolean => reason.type !== 'normal' && reason.type !== 'shutdown';

/** Returns the stack of the error behind an exit, even if supervisors have escalated it. */
export const stackOf = (reason: ExitReason | undefined): string | undefined => {
  if (reason?.type === 'shutdown') return stackOf(reason.gaveUp?.reason);
  return reason?.type === 'error' ? reason.stack : undefined;
};

/** Describes what blocked the event loop. `event` is empty for code that ran outside a dispatch. */
const describeBlocker = ({ actor, state, event }: NonNullable<Extract<ExitReason, { type: 'hung' }>['at']>): string =>
  `${actor}${state === '' ? '' : ` in ${state}`}${event === '' ? '' : `, event ${event}`}`;

const describeEscalation = ({ id, reason }: { readonly id: string; readonly reason: ExitReason }): string =>
  `${id} failed too often, most recently with ${describeExit(reason)}`;

/** Formats an exit reason as one line, for logs and trees. */
export const describeExit = (reason: ExitReason): string => {
  switch (reason.type) {
    case 'shutdown':
      return reason.gaveUp === undefined ? 'shutdown' : `shutdown: ${describeEscalation(reason.gaveUp)}`;
    case 'killed':
      return `killed(${reason.signal})`;
    case 'error':
      return `error(${reason.code}): ${reason.message}`;
    case 'timeout':
      return `timeout after ${reason.waitedMs} ms`;
    case 'hung':
      return reason.at === undefined ? 'hung' : `hung: ${describeBlocker(reason.at)}`;
    default:
      return reason.type;
  }
};

/** Returns the fields of the log event `unit_exited`. The getter formats the stack only if the line is written. */
export const exitFields = (unit: string, reason: ExitReason, next: string) => ({
  unit,
  reason: describeExit(reason),
  next,
  get stack() {
    return reason.type === 'error' ? reason.stack : undefined;
  },
});
