/**
 * Accounts that are opened before the faults begin, and are then deleted or left to expire. None of these accounts may
 * reappear.
 */
import type { ActorSystem } from '../../../../index.ts';
import { account } from './bank.ts';

export const doomedKeys = ['gus', 'hal', 'ida'];

export const openDoomed = async (system: ActorSystem): Promise<void> => {
  await Promise.all(doomedKeys.map((key) => system.actor(account, key).send({ type: 'deposit', id: key, amount: 1 })));
};

/** Each function returns whether its outcome is known. */
export const deletions = {
  forget: (system: ActorSystem, key: string) => system.forget(account, key).then(() => true),
  expire: async (system: ActorSystem, key: string) =>
    (await system.actor(account, key).send({ type: 'close', id: key })) ||
    (await system.peek(account, key))?.status === 'done',
};

/** A repeated `close` may create an empty account, so only the original deposit counts. */
export const findRevived = async (system: ActorSystem, keys: readonly string[]): Promise<readonly string[]> => {
  const views = await Promise.all(keys.map((key) => system.peek(account, key)));
  return keys
    .filter((_, index) => views[index]?.context.entries)
    .map((key) => `the deleted account ${key} has returned`);
};
