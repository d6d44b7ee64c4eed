/**
 * Refuses the durable changes that an action of a keyed actor or a singleton makes through `system`. They would bypass
 * the outbox, and so take effect even if the event fails, and again when it is resent. Listeners run in the context that
 * registered them and tasks are not actions, so neither is refused.
 */
import type { Pool } from '../core/definition/job.ts';
import { currentAttributionTarget } from '../core/instance/attribution.ts';

export const isInTransaction = (): boolean => currentAttributionTarget()?.isInTransaction === true;

/** Call it outside an async function, so that the action fails even if it ignores the result. @throws TypeError */
export const refuseInAction = (call: string): void => {
  if (isInTransaction())
    throw new TypeError(
      `\`${call}\` through \`system\` is not allowed in an action of a keyed actor or a singleton, because it bypasses the outbox. Implement the action in \`effects\` with \`world.actor(…).send\` or \`world.pool(…)\`, or await the call in a task`,
    );
};

export const refusingActions = <Input, Output>(pool: Pool<Input, Output>): Pool<Input, Output> => {
  const checked = (call: string): Pool<Input, Output> => {
    refuseInAction(call);
    return pool;
  };
  return {
    ...pool,
    run: (input, options) => (options?.id === undefined ? pool : checked('pool.run')).run(input, options),
    submit: (input, options) => checked('pool.submit').submit(input, options),
    cancel: (id) => checked('pool.cancel').cancel(id),
    forget: (id) => checked('pool.forget').forget(id),
    controlLane: (key, command) =>
      (command.type === 'status' ? pool : checked(`lane.${command.type}`)).controlLane(key, command),
  };
};
