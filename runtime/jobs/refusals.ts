/** Decides whether a submission is refused because of the job that already has its id. */
import type { AnyEventObject } from 'xstate';
import { IsochronError } from '../../protocol/errors.ts';
import type { JobRequest } from '../core/definition/job.ts';
import type { DispatchResult } from '../core/instance/dispatch.ts';
import type { MachineView } from '../core/machine/view.ts';
import { failed } from '../core/messaging/envelope.ts';
import type { JobContext } from './jobChart.ts';

const advice = 'Use a new id, or first await `pool.forget`';

/** A job or a submission without a hash matches any input. */
export const findReuse = (id: string, { inputHash }: JobRequest, existing: JobRequest): IsochronError | undefined =>
  inputHash === undefined || (existing.inputHash ?? inputHash) === inputHash
    ? undefined
    : new IsochronError('JOB_ID_REUSED', 422, `the id of the job '${id}' was reused with a different input. ${advice}`);

export const findRefusal = (id: string, request: JobRequest, job: MachineView): IsochronError | undefined => {
  const context = job.context as JobContext;
  const reuse = findReuse(id, request, context);
  const hasEnded = job.value === 'failed' || job.value === 'cancelled';
  if (reuse !== undefined || !hasEnded || request.inputHash === undefined) return reuse;
  const end = job.value === 'failed' ? `failed (${context.error?.message})` : 'was cancelled';
  const message = `the job '${id}' has ended and will not run again, because it ${end}. ${advice}`;
  return new IsochronError('JOB_ID_ENDED', 409, message, { details: { state: String(job.value) } });
};

/** A sender reads the job first and decides by itself. This check is for one that uses the outbox or loses a race. */
export const refuseSubmission = (id: string, event: AnyEventObject, job: MachineView): DispatchResult | undefined => {
  const refusal = findRefusal(id, event as JobRequest, job);
  return refusal && { outcome: failed('invalid'), error: refusal.message };
};
