/** A job that fails with the error that its input names, in any isolation. */
import { defineJob, NonRetryableError, RetryAfterError } from '../../../dist/runtime/actor.js';

class GoneError extends NonRetryableError {
  code = 'GONE';
}

export const steering = defineJob({
  name: 'steering',
  module: import.meta.url,
  retries: 2,
  run: (kind) => {
    throw kind === 'gone' ? new GoneError('gone') : new RetryAfterError('busy', { delayMs: 5 });
  },
});
