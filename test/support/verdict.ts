/** Reduces the result of a guarded operation to one word, for tables of accepted and rejected input. */
import { IsochronError } from '../../protocol/errors.ts';

/** Returns 'accepted' or the error code. An error without a code is a defect, and is rethrown. */
export const verdictOf = async (operation: () => unknown): Promise<string> => {
  try {
    await operation();
    return 'accepted';
  } catch (error) {
    if (error instanceof IsochronError) return error.code;
    throw error;
  }
};
