/**
 * Login retries. A nats-server reloads its configuration whenever a member joins or leaves,
 * and rejects clients that are authenticating at that moment. A single rejection therefore does not prove that the
 * credentials are invalid.
 */
import { BusDeniedError } from '../errors.ts';

const attemptsMax = 4;

/**
 * Retries a connection attempt that may have been rejected because of a configuration reload.
 * @param isRetryable selects the errors to retry; by default only authorisation errors
 */
export const retryAcrossReloads = async <T>(
  logIn: () => Promise<T>,
  isRetryable = (error: unknown): boolean => error instanceof BusDeniedError,
): Promise<T> => {
  for (let attempt = 1; ; attempt++)
    try {
      return await logIn();
    } catch (error) {
      if (attempt === attemptsMax || !isRetryable(error)) throw error;
    }
};
