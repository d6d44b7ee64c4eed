/** For tests in which a send to a keyed actor or singleton may fail, and which check its effects themselves. */

/** Resolves with false if the event was declined, has failed or was not acknowledged. Any other error is rethrown. */
export const wasHandled = async (result: boolean | Promise<boolean>): Promise<boolean> => {
  try {
    return await result;
  } catch (error) {
    if (/^SEND_(FAILED|UNCONFIRMED)$/.test((error as { code?: string }).code ?? '')) return false;
    throw error;
  }
};
