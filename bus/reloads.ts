/**
 * A nats-server reloads whenever somebody joins or leaves. It then refuses or cuts off whoever is logging in at that
 * moment, so one failure says nothing about the login.
 */
import { BusDeniedError } from './errors.ts';

const loginTries = 4;

export const despiteReloads = async <T>(
  logIn: () => Promise<T>,
  mayBeReload = (error: unknown): boolean => error instanceof BusDeniedError,
): Promise<T> => {
  for (let tries = 1; ; tries++)
    try {
      return await logIn();
    } catch (error) {
      if (tries === loginTries || !mayBeReload(error)) throw error;
    }
};
