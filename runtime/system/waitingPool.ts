/** The pool handle of a durable task or job. Its calls wait for the pool to start, and continue after it restarts. */
import type { Clock } from '../../timing/clock.ts';
import type { Pool, RunOptions } from '../core/definition/job.ts';
import { copyInput } from '../core/messaging/copyEvent.ts';
import { withRemainingTime } from '../core/messaging/remainingTime.ts';
import { copyUnlessTransferred } from '../isolation/transfer.ts';
import { PoolStoppedError } from '../jobs/jobCall.ts';
import type { Child } from '../supervisor/child.ts';
import type { Directory } from '../supervisor/directory.ts';
import type { SiblingWaits } from './siblingWaits.ts';

export const waitingForPool = <Input, Output>(
  pool: Pool<Input, Output>,
  directory: Directory<Child>,
  waits: SiblingWaits,
  clock: Clock,
): Pool<Input, Output> => {
  /** Every call that names a job by its id is idempotent, so it can be repeated until a pool has served it. */
  const repeat = async <Options extends RunOptions, T>(options: Options, call: (options: Options) => Promise<T>) => {
    const getOptions = withRemainingTime(clock, options ?? ({} as Options));
    for (;;) {
      try {
        return await waits.whenAvailable(pool.id, () => call(getOptions()), getOptions());
      } catch (error) {
        if (!(error instanceof PoolStoppedError) || !directory.awaitableIds.has(pool.id)) throw error;
        options.signal?.throwIfAborted();
      }
    }
  };
  /** A job without an id may have begun when its pool stops, so it is never repeated. */
  const runOnce = async (input: Input, options: RunOptions): Promise<Output> => {
    const getOptions = withRemainingTime(clock, options);
    const copy = waits.mustWait(pool.id) ? copyUnlessTransferred(input, copyInput) : input;
    return waits.whenAvailable(pool.id, () => pool.run(copy, getOptions()), options);
  };
  /** The input is copied, because the caller may change it before the call is repeated. */
  const repeatWithInput = <Options extends RunOptions, T>(
    input: Input,
    options: Options,
    call: (input: Input, options: Options) => Promise<T>,
  ): Promise<T> => {
    const copy = copyInput(input) as Input;
    return repeat(options, (current) => call(copy, current));
  };
  return {
    ...pool,
    run: (input, options = {}) =>
      options.id === undefined ? runOnce(input, options) : repeatWithInput(input, options, pool.run),
    submit: (input, options) => repeatWithInput(input, options, pool.submit),
    resultOf: (id, options = {}) => repeat(options, (current) => pool.resultOf(id, current)),
    statusOf: (id) => repeat({}, () => pool.statusOf(id)),
    cancel: (id) => repeat({}, () => pool.cancel(id)),
    forget: (id) => repeat({}, () => pool.forget(id)),
    room: () => repeat({}, () => pool.room()),
    controlLane: (key, command) => repeat({}, () => pool.controlLane(key, command)),
  };
};
