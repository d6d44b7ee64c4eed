/**
 * The runtime's error classes. Errors that callers handle differently have different classes. "Unit" in a class name
 * means a supervised child.
 */
import { errorText, IsochronError } from '../../protocol/errors.ts';
import { isError } from '../../protocol/valueTypes.ts';
import { redactedErrorText } from '../observability/log/redact.ts';
import { describeExit, type ExitReason } from './child/exitReason.ts';
import { errorStack, withLazyStack } from './errorStack.ts';

/** The tree has no child with the given id. */
export class UnitNotFoundError extends IsochronError {
  constructor(id: string, advice?: string) {
    const message = `there is no child '${id}' in this tree${advice === undefined ? '' : `: ${advice}`}`;
    super('NOT_FOUND', 404, message, { details: { id } });
  }
}

/** The id belongs to another node. Send the request to that node. */
export class WrongNodeError extends IsochronError {
  constructor(id: string, node: string) {
    super('WRONG_NODE', 421, `'${id}' is not on node '${node}': send this request to '${id.split('/')[0]}'`, {
      details: { id, node },
    });
  }
}

/** The event is not listed in the actor's `operable`, so operators may not send it. */
export class NotOperableError extends IsochronError {
  constructor(id: string, event: string, operable: readonly string[]) {
    const allowedEvents = operable.length > 0 ? operable.join(', ') : 'none';
    super(
      'NOT_OPERABLE',
      403,
      `'${event}' cannot be sent to '${id}' from outside; its \`operable\` list allows: ${allowedEvents}`,
      {
        details: { id, event, operable },
      },
    );
  }
}

/** A guard or an `assign` threw while the event was previewed, so sending the event would crash the actor. */
export class PreviewError extends IsochronError {
  constructor(id: string, event: string, reason: string) {
    super('PREVIEW_FAILED', 422, `'${event}' would crash '${id}': ${reason}`, { details: { id, event } });
  }
}

/** The child cannot perform the operation in its current state. */
export class UnitStateError extends IsochronError {
  constructor(id: string, message: string, details: { readonly outcome?: 'unknown' } = {}) {
    super('UNIT_STATE', 409, `'${id}' ${message}`, { details: { id, ...details } });
  }
}

export const poolNotDurableError = (id: string): UnitStateError =>
  new UnitStateError(id, 'keeps no jobs: a job with an id needs the pool option keepMs');

/** The machine of a keyed actor throws when it starts, so retrying a read would only repeat the crash. */
export class MachineStartError extends UnitStateError {
  /** The error text of the failed start. */
  readonly why: string;

  constructor(id: string, reason: string) {
    super(id, `failed to start: ${reason}`);
    this.why = reason;
  }
}

/** There is no stored state for this key. */
export class NoStateError extends IsochronError {
  constructor(id: string, key: string) {
    super('NO_STATE', 404, `'${id}' has no state for the key '${key}'`, { details: { id, key } });
  }
}

/** The actor exited while a caller was waiting for it. `reason` holds its exit reason. */
export class ActorEndedError extends IsochronError {
  readonly reason: ExitReason;

  /** @param note is appended to the message */
  constructor(id: string, reason: ExitReason, note = '') {
    const text = describeExit(reason);
    super('ACTOR_ENDED', 410, `'${id}' has ended: ${text}${note}`, { details: { id, reason: text } });
    this.reason = reason;
  }
}

/** The tree exited before all children were up, because a child failed to start or the startup was interrupted. */
export class StartFailedError extends IsochronError {
  readonly reason: ExitReason;

  constructor(reason: ExitReason) {
    const text = describeExit(reason);
    super('START_FAILED', 503, `the supervision tree exited during startup: ${text}`, { details: { reason: text } });
    this.reason = reason;
  }
}

/** A child failed to start, or exited before it was up. */
export class ChildStartError extends IsochronError {
  readonly reason: ExitReason;

  constructor(id: string, reason: ExitReason) {
    const text = describeExit(reason);
    super('CHILD_NOT_STARTED', 503, `'${id}' did not start: ${text}`, { details: { id, reason: text } });
    this.reason = reason;
  }
}

/**
 * Throw this from an actor's `input` or `effects` to decline to start (OTP `ignore`). The child stays in the tree
 * without running, and this does not count as a failure.
 */
export class StartDeclinedError extends IsochronError {
  constructor(reason: string) {
    super('START_DECLINED', 503, reason);
  }
}

/**
 * An invoked task was interrupted when its actor exited, and was not retried after the restore. It may or may not
 * have had its effect. The machine receives this error in the task's `onError`.
 */
export class InterruptedError extends IsochronError {
  constructor(invoke: string, source: string, cause = 'when its actor ended') {
    super('INTERRUPTED', 503, `'${source}' was interrupted ${cause}, so its outcome is unknown`, {
      details: { invoke, source },
    });
  }
}

/** A durable actor's new state, with everything that is committed together with it, exceeds the size limit. */
export class StateTooLargeError extends IsochronError {
  /** @param size is missing if the state was too large to measure, or its size is no longer known */
  constructor(name: string, size?: { readonly bytes: number; readonly limit: number }) {
    const excess =
      size === undefined ? 'the state is too large' : `its ${size.bytes} bytes exceed the limit of ${size.limit}`;
    super('STATE_TOO_LARGE', 413, `'${name}' cannot be stored: ${excess}`, { details: { what: name, ...size } });
  }
}

// ── Reporting errors ───────────────────────────────────────────────────────────

export const errorCode = (error: unknown): string => (error instanceof IsochronError ? error.code : 'CRASH');

/**
 * Returns the log fields for a crash. Formatting a stack trace is a large part of a restart's cost, so the getter does
 * it only if the line is written.
 */
export const crashFields = (error: unknown) => ({
  code: errorCode(error),
  error: errorText(error),
  get stack() {
    return isError(error) ? error.stack : undefined;
  },
});

type ErrorExitReason = Extract<ExitReason, { type: 'error' }>;

/** Converts any thrown value to an exit reason. A copy of the result, such as a spread, lacks its `stack`. */
export const toExitReason = (error: unknown, at?: ErrorExitReason['at']): ErrorExitReason => {
  const reason = { type: 'error', code: errorCode(error), message: redactedErrorText(error) } as const;
  return withLazyStack(at === undefined ? reason : { ...reason, at }, () => errorStack(error));
};
