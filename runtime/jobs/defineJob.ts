/** Defines a job: a function that the workers of a pool run. To the runtime, a worker is an ordinary actor. */
import { isPromiseLike } from '../../timing/promises.ts';
import { jobFunctions } from '../base/definitionOrigins.ts';
import { type ActorDefinition, type ActorWorld, anyDefinition, defineActor } from '../core/definition/define.ts';
import type { JobDefinition } from '../core/definition/job.ts';
import { action } from '../core/definition/placeholder.ts';
import { setup } from '../core/machine/xstate.ts';
import { post } from '../core/messaging/recipient.ts';
import { copyForStorage } from '../core/state/values.ts';
import type { SerializedError } from '../isolation/messages.ts';
import { getTransferList, transfer } from '../isolation/transfer.ts';
import { checkOptions } from '../options/check.ts';
import { optionTable } from '../options/table.ts';
import { encodeJobError } from './failures.ts';
import { type CallReply, GuestCalls } from './guestCalls.ts';

/** A message from a pool to a worker. `call` is the id of one run of the job. */
export type JobCommand =
  | {
      readonly type: 'job';
      readonly call: number;
      readonly input: unknown;
      readonly isIsolated: boolean;
      readonly isDurable: boolean;
    }
  | { readonly type: 'abort'; readonly call: number }
  | CallReply;

/** A message from a worker to its own address, where the pool intercepts it. */
export type JobReport =
  | { readonly type: 'job.progress' | 'job.done'; readonly call: number; readonly value: unknown }
  /** With `job.resultLost`, the job has succeeded, but its result cannot be copied out of the worker. */
  | { readonly type: 'job.failed' | 'job.resultLost'; readonly call: number; readonly error: SerializedError };

/**
 * The function of a job. `signal` aborts when the result is no longer wanted, and the last argument reports progress.
 */
export type JobRun<Input, Output> = (
  input: Input,
  signal: AbortSignal,
  world: ActorWorld,
  reportProgress: (progress: unknown) => void,
) => Output | Promise<Output>;

export interface JobOptions<Input, Output> {
  /** The job's name: 1 to 128 letters, digits or `- _ :`. */
  readonly name: string;
  /** The `import.meta.url` of the module that exports this job. Required if the workers are threads or processes. */
  readonly module?: string;
  /** The function that a worker runs for each input. */
  readonly run: JobRun<Input, Output>;
  /**
   * How many times the job is retried after it has thrown an error, its worker has died or its attempt has timed out,
   * possibly halfway through the job. The default is 0.
   */
  readonly retries?: number;
  /** With `false`, an error that the job throws is not retried. The default is `true`. */
  readonly retriesErrors?: boolean;
}

const workerMachine = setup({
  types: { events: {} as JobCommand },
  actions: {
    begin: action<Extract<JobCommand, { type: 'job' }>>(),
    abort: action<number>(),
    reply: action<CallReply>(),
  },
}).createMachine({
  on: {
    job: { actions: { type: 'begin', params: ({ event }) => event } },
    abort: { actions: { type: 'abort', params: ({ event }) => event.call } },
    reply: { actions: { type: 'reply', params: ({ event }) => event } },
  },
});

/** Defines a job. @throws DefinitionError */
export const defineJob = <Input, Output>(options: JobOptions<Input, Output>): JobDefinition<Input, Output> => {
  const { name, module, run, retries = 0, retriesErrors = true } = options;
  checkOptions(name, options, optionTable.defineJob);
  const effects = (world: ActorWorld) => createWorkerEffects(run as JobRun<unknown, unknown>, world);
  jobFunctions.set(effects, run);
  return {
    ...defineActor({ name, machine: workerMachine, effects, ...(module === undefined ? {} : { module }) }),
    retries,
    retriesErrors,
  };
};

/** Returns the definition of the actor that runs a job. */
export const workerDefinition = (job: JobDefinition) =>
  anyDefinition(job as unknown as ActorDefinition<typeof workerMachine>);

const createWorkerEffects = (run: JobRun<unknown, unknown>, world: ActorWorld) => {
  const controllersByCall = new Map<number, AbortController>();
  const guestCalls = new GuestCalls(world);
  const reportResult = (callId: number, value: unknown): void => {
    try {
      post(world.self, transfer({ type: 'job.done', call: callId, value } satisfies JobReport, getTransferList(value)));
    } catch (error) {
      post(world.self, { type: 'job.resultLost', call: callId, error: encodeJobError(error) } satisfies JobReport);
    }
    controllersByCall.delete(callId);
  };
  const reportFailure = (callId: number, error: unknown): void => {
    post(world.self, { type: 'job.failed', call: callId, error: encodeJobError(error) } satisfies JobReport);
    controllersByCall.delete(callId);
  };
  const runJob = ({ call: callId, input, isIsolated, isDurable }: Extract<JobCommand, { type: 'job' }>): void => {
    const controller = new AbortController();
    const check = (value: unknown, name: string) => (isIsolated && isDurable ? copyForStorage(value, name) : value);
    controllersByCall.set(callId, controller);
    try {
      const reportProgress = (value: unknown) =>
        post(world.self, { type: 'job.progress', call: callId, value: check(value, 'progress') } satisfies JobReport);
      const result = run(input, controller.signal, isIsolated ? guestCalls.world : world, reportProgress);
      if (!isPromiseLike(result)) reportResult(callId, check(result, 'result'));
      else
        void result.then(
          (value) => reportResult(callId, check(value, 'result')),
          (error: unknown) => reportFailure(callId, error),
        );
    } catch (error) {
      reportFailure(callId, error);
    }
  };
  return {
    begin: runJob,
    reply: (reply: CallReply) => guestCalls.receive(reply),
    abort: (callId: number) => controllersByCall.get(callId)?.abort(),
  };
};
