/**
 * Accounts that are opened before the faults begin, and are then deleted or left to expire. None of these accounts may
 * reappear.
 */
import type { ActorSystem } from '../../../../index.ts';
import { account } from './bank.ts';

export const doomedKeys = ['gus', 'hal', 'ida'];
/** These accounts are deleted while a further deposit is waiting for a full store. */
export const busyKeys = Array.from({ length: 12 }, (_, number) => `busy-${number}`);

export const openDoomed = async (system: ActorSystem, keys: readonly string[]): Promise<void> => {
  await Promise.all(keys.map((key) => system.actor(account, key).send({ type: 'deposit', id: key, amount: 1 })));
};

/** Each function returns whether its outcome is known. */
export const deletions = {
  forget: (system: ActorSystem, key: string) => system.forget(account, key).then(() => true),
  expire: async (system: ActorSystem, key: string) =>
    (await system.actor(account, key).send({ type: 'close', id: key })) ||
    (await system.peek(account, key))?.status === 'done',
};

/**
 * A repeated `close` or an unconfirmed deposit may create a new account, so only the original deposit proves a revival.
 * The key index reads the storage in another way than `peek`, so it is checked too.
 */
export const findRevived = async (system: ActorSystem, keys: readonly string[]): Promise<readonly string[]> => {
  const views = await Promise.all(keys.map((key) => system.peek(account, key)));
  const { actors } = await system.keys(account);
  return keys.flatMap((key, index) => {
    if (views[index]?.context.journal.includes(key)) return [`the deleted account ${key} has returned`];
    const isListed = actors.some((actor) => actor.key === key);
    return isListed && views[index] === undefined ? [`the deleted account ${key} is listed`] : [];
  });
};
