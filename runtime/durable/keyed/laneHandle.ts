/** The handle of one lane. It translates ids into keys, and so works on top of every kind of pool handle. */
import type { Lane, LaneCommand, Pool } from '../../core/definition/job.ts';
import { DefinitionError } from '../../options/definitionError.ts';
import { laneKeyOf } from './laneKeys.ts';

type PoolMethods<Input, Output> = Omit<Pool<Input, Output>, 'lane'>;

/** Completes a pool handle. `lane` uses `this`, so that lanes do not bypass a copy that overrides some methods. */
export const withLanes = <Input, Output>(pool: PoolMethods<Input, Output>): Pool<Input, Output> => ({
  ...pool,
  lane(name) {
    return createLane(this, name);
  },
});

const createLane = <Input, Output>(pool: PoolMethods<Input, Output>, name: string): Lane<Input, Output> => {
  const recordKey = laneKeyOf(pool.id, name, '');
  const keyOf = (id: string): string => {
    if (typeof id === 'string' && id !== '') return laneKeyOf(pool.id, name, id);
    throw new DefinitionError(pool.id, 'id', 'must be a non-empty string, because every job in a lane is durable');
  };
  const control = <T>(command: LaneCommand) => pool.controlLane(recordKey, command) as Promise<T>;
  return {
    keyOf,
    run: (input, options) => pool.run(input, { ...options, id: keyOf(options?.id) }),
    submit: (input, options) => pool.submit(input, { ...options, id: keyOf(options?.id) }),
    statusOf: (id) => pool.statusOf(keyOf(id)),
    resultOf: (id, options) => pool.resultOf(keyOf(id), options),
    cancel: (id) => pool.cancel(keyOf(id)),
    forget: (id) => pool.forget(keyOf(id)),
    status: () => control({ type: 'status' }),
    pause: () => control({ type: 'pause' }),
    resume: () => control({ type: 'resume' }),
    setLimits: (limits) => control({ type: 'setLimits', limits }),
    cancelAll: () => control({ type: 'cancelAll' }),
  };
};
