/**
 * A pool as a keyed actor or a singleton sees it. Its actions submit and cancel durable jobs through the outbox
 * (outbox.ts). Every other call for such a job waits for the events that the actor has already sent to it.
 */
import type { AnyEventObject } from 'xstate';
import type { Clock } from '../../../timing/clock.ts';
import {
  legacyKeepLetter,
  type Pool,
  type SubmitOptions,
  submitEvent,
  toSubmitResult,
} from '../../core/definition/job.ts';
import { poolNotDurableError } from '../../core/errors.ts';
import type { ActorRouter } from '../../core/messaging/recipient.ts';
import { checkOptions } from '../../options/check.ts';
import { optionTable } from '../../options/table.ts';
import { warnOnce } from '../../options/warnings.ts';
import { idPartOf } from '../record.ts';

/** What the pool needs from the outbox. */
interface PoolOutbox {
  readonly clock: Clock;
  readonly router: Pick<ActorRouter, 'lastingPlace'>;
  isInAction(): boolean;
  /** Whether the activation has ended, so that another process may be running the actor. */
  isClosed(): boolean;
  hasEntries(): boolean;
  /**
   * Waits until a call that bypasses the outbox cannot overtake an earlier event to the same receiver. Resolves with
   * false if the call comes from an action whose dispatch has failed, or if the activation has ended during the wait.
   */
  waitForTurn(to: string | undefined): Promise<boolean>;
  /** Makes the events that are sent to this receiver from now on wait until the call has ended. */
  holdLaterEntries(to: string, call: Promise<unknown>): void;
  /** Adds an event to the current dispatch, and resolves with whether it was handled. */
  send(to: string, event: AnyEventObject): Promise<boolean>;
}

/** The result for a caller whose dispatch has failed or whose activation has ended, and which cannot take an error. */
export const neverSettle = (): Promise<never> => new Promise(() => {});

const warnAboutForgetInAction = (jobName: string): void =>
  warnOnce(
    'ISOCHRON_FORGET_IN_ACTION',
    `An action called \`forget\` for a job of '${jobName}'.`,
    'That call is not stored in the outbox, so a crash or a restart can lose it. Await it in a task, or call `cancel` and use a new id.',
  );

export const createOutboxPool = <Input, Output>(
  jobName: string,
  pool: Pool<Input, Output>,
  outbox: PoolOutbox,
): Pool<Input, Output> => {
  const { clock, router } = outbox;
  const addressOf = (id: string) => router.lastingPlace?.(`${pool.id}/${idPartOf(jobName, id)}`);

  const inTurn = async <T>(id: string | undefined, call: () => Promise<T>): Promise<T> => {
    const mayWait = id !== undefined && (outbox.isInAction() || outbox.hasEntries());
    return !mayWait || (await outbox.waitForTurn(addressOf(id))) ? call() : neverSettle();
  };

  // This function is not async, so that a job which cannot be stored fails the action that submits it.
  const afterSubmission = <T>(
    input: unknown,
    options: Partial<SubmitOptions> | undefined,
    call: (isAccepted: boolean) => Promise<T>,
  ): Promise<T> => {
    const { id, delayMs } = options ?? {};
    const start = async (isAccepted = false) => (outbox.isClosed() ? neverSettle() : call(isAccepted));
    if (id === undefined || !outbox.isInAction() || router.lastingPlace === undefined) return inTurn(id, start);
    const to = addressOf(id);
    if (to === undefined) throw poolNotDurableError(pool.id);
    return outbox.send(to, { ...submitEvent(input, clock.now(), delayMs), ...legacyKeepLetter }).then(start);
  };

  /** A deletion stays out of the outbox, because its redelivery could delete a newer job with the same id. */
  const forget = async (id: string): Promise<boolean> => {
    const to = addressOf(id);
    if (to === undefined) return pool.forget(id);
    if (outbox.isInAction()) warnAboutForgetInAction(jobName);
    const deletion = outbox.waitForTurn(to).then((mayRun) => (mayRun ? pool.forget(id) : undefined));
    outbox.holdLaterEntries(to, deletion);
    return (await deletion) ?? neverSettle();
  };

  return {
    ...pool,
    submit: (input, options) => {
      if (outbox.isInAction()) checkOptions('submit', options, optionTable.submit);
      return afterSubmission(input, options, async (isAccepted) =>
        isAccepted ? toSubmitResult('waiting') : pool.submit(input, options),
      );
    },
    run: (input, options) => afterSubmission(input, { ...options, delayMs: 0 }, () => pool.run(input, options)),
    cancel: async (id) => {
      const to = outbox.isInAction() ? addressOf(id) : undefined;
      return to === undefined ? inTurn(id, () => pool.cancel(id)) : outbox.send(to, { type: 'cancel' });
    },
    forget,
    statusOf: (id) => inTurn(id, () => pool.statusOf(id)),
    resultOf: (id, options) => inTurn(id, () => pool.resultOf(id, options)),
  };
};
