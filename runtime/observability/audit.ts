/**
 * The audit log records every call of a restricted RPC method, including rejected calls. Each entry has the sender and
 * the user named in the request.
 */
import type { BusRequest } from '../../bus/bus.ts';
import type { Log, LogFields } from '../world/world.ts';

/** Logs a call of an audited method. Call it before the request is executed. */
export const audit = (
  log: Log,
  { verb, from, payload }: BusRequest<{ readonly by?: string | undefined }>,
  fields: LogFields,
): void => {
  log.info('audit', { verb, from, by: payload.by ?? 'unknown', ...fields });
};
