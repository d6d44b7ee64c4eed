/**
 * Model of the sampler statechart: successful windows, windows with each kind of fault, and a device that is
 * disconnected and reconnected.
 */
import {
  type Capture,
  type Estimate,
  type FaultParams,
  type MeasurementWindow,
  type SamplerContext,
  samplerMachine,
} from '../../../machines/sampler.ts';
import { isIn, model, type Step } from './model.ts';

const input = { retryMs: 1_000, retryMaxMs: 5_000, openTimeoutMs: 10_000 };
const window: MeasurementWindow = { epoch: 3, window: 1, startMs: 16_000, endMs: 16_200 };
const captured = (frames: number, fault: Capture['fault'] = null, isReceiving = frames > 0): Capture => ({
  frames,
  isReceiving,
  fault,
  reason: fault && `told ${fault}`,
});
const estimated = (fault: Estimate['fault'] = null): Estimate => ({
  epoch: 3,
  window: 1,
  peers: fault === null ? 2 : 0,
  frames: 12,
  snrDb: 20,
  fault,
  reason: fault && `told ${fault}`,
});

type SamplerStep = Step<SamplerContext>;
const doneOf = (step: SamplerStep, task: string): unknown =>
  step.event.type === `xstate.done.actor.${task}` ? step.event.output : undefined;
const callsTo = ({ acts }: SamplerStep, effect: string): readonly unknown[] =>
  acts.filter((act) => act.effect === effect).map(({ params }) => params);
const faults = ['deviceLost', 'overrun', 'gap', 'tooFewFrames', 'lowSnr', 'antennaLost', 'clipping'] as const;
const faultOf = ({ tags }: SamplerStep['after']): string | undefined => faults.find((one) => tags.includes(one));

const isOver = ({ event }: SamplerStep, delay: string): boolean => event.type.startsWith(`xstate.after.${delay}.`);
const inMeasuring = (state: string): string => `attached.measuring.${state}`;

export const sampler = model<typeof samplerMachine>({
  machine: samplerMachine,
  inputs: [input],
  events: ({ version }) => [
    { type: 'plan.updated', version: null },
    { type: 'plan.updated', version: version ?? 1 },
    { type: 'plan.updated', version: (version ?? 1) + 1 },
    { type: 'radio.opened' },
    { type: 'radio.lost', reason: 'unplugged' },
    { type: 'operator.reopen' },
  ],
  outcomes: () => ({
    awaitWindow: { done: [window], failed: [] },
    capture: {
      done: [
        captured(12),
        captured(0, 'tooFewFrames'),
        captured(0, 'tooFewFrames', true),
        captured(3, 'tooFewFrames'),
        captured(9, 'overrun'),
        captured(9, 'gap'),
      ],
      failed: [],
    },
    estimate: { done: [estimated(), estimated('lowSnr'), estimated('antennaLost'), estimated('clipping')], failed: [] },
  }),
  equivalenceClass: ({ version, estimate, consecutiveFaults: consecutive, emptyWindows, reason }) =>
    [version === null, estimate === null, Math.min(consecutive, 4), emptyWindows, reason === null].join(),
  tags: {
    attached: ['attached'],
    deviceLost: ['trouble', 'deviceLost'],
    ...Object.fromEntries(faults.slice(1).map((fault) => [inMeasuring(fault), ['trouble', fault]])),
  },
  invariants: [
    {
      description: 'the device stays open while there is a plan, and is reopened only after it was lost',
      holds: (step) => {
        const { before, after } = step;
        const isOpened = isIn(after, 'attached') && !isIn(before, 'attached');
        return (
          callsTo(step, 'receive').length === (isOpened ? 1 : 0) &&
          isIn(after, 'idle') === (after.context.version === null)
        );
      },
    },
    {
      description: 'a window with a fault leads to the state of that fault, and any other window produces a vector',
      holds: (step) => {
        const capture = doneOf(step, 'capture') as Capture | undefined;
        const estimate = doneOf(step, 'estimation') as Estimate | undefined;
        const told = capture ?? estimate;
        if (told === undefined) return true;
        const isDead = capture?.isReceiving === false && step.before.context.emptyWindows === 2;
        if (isDead || told.fault !== null) return faultOf(step.after) === (isDead ? 'deviceLost' : told.fault);
        return isIn(step.after, inMeasuring(capture ? 'estimating' : 'armed'));
      },
    },
    {
      description: 'an estimate is kept until it is replaced or the plan is lost, and resets the fault count',
      holds: (step) => {
        const { before, after } = step;
        const estimate = doneOf(step, 'estimation') as Estimate | undefined;
        const { context } = after;
        if (estimate?.fault === null)
          return context.estimate === estimate && context.consecutiveFaults === 0 && context.reason === null;
        return isIn(after, 'idle') ? context.estimate === null : context.estimate === before.context.estimate;
      },
    },
    {
      description: 'a fault is reported once with its reason, and retried with capped exponential backoff',
      holds: (step) => {
        const { before, after, waits } = step;
        const [told] = callsTo(step, 'reportFault') as readonly (FaultParams | undefined)[];
        if (told === undefined) return waits.every(({ delay }) => delay !== 'retryDelay');
        const consecutive = before.context.consecutiveFaults + 1;
        const pause = Math.min(input.retryMaxMs, input.retryMs * 2 ** (consecutive - 1));
        return (
          told.fault === faultOf(after) &&
          told.reason === after.context.reason &&
          told.reason !== '' &&
          waits.map(({ delay, ms }) => `${delay} ${ms}`).join() === `retryDelay ${pause}`
        );
      },
    },
    {
      description: 'a new plan abandons the current window and waits for the next one',
      holds: ({ before, event, after }) => {
        if (event.type !== 'plan.updated' || event.version === null) return true;
        if (after.context.version !== event.version) return false;
        if (!isIn(before, 'attached.measuring')) return true;
        const isNews = event.version !== before.context.version;
        return isNews ? isIn(after, inMeasuring('armed')) : after.at.join() === before.at.join();
      },
    },
    {
      description: 'only the windows of the plan are captured, each once',
      holds: (step) => {
        const given = doneOf(step, 'window');
        return (
          callsTo(step, 'capture').length === (given === undefined ? 0 : 1) &&
          callsTo(step, 'capture').every((one) => one === given)
        );
      },
    },
    {
      description: 'a disconnected device is marked as lost immediately, with the reported reason',
      holds: ({ before, event, after }) =>
        event.type !== 'radio.lost' ||
        !isIn(before, 'attached') ||
        (isIn(after, 'deviceLost') && after.context.reason === event.reason),
    },
    {
      description: 'a device that does not open before the timeout is marked as lost',
      holds: (step) => {
        const { before, after, waits } = step;
        const begins = isIn(after, 'attached.opening') && !isIn(before, 'attached.opening');
        const timeouts = waits.filter(({ delay }) => delay === 'openTimeout').map(({ ms }) => ms);
        return (
          timeouts.join() === (begins ? `${input.openTimeoutMs}` : '') &&
          (!isOver(step, 'openTimeout') || isIn(after, 'deviceLost'))
        );
      },
    },
    {
      description: 'after the retry delay it waits for the next window, or reopens the lost device',
      holds: (step) =>
        !isOver(step, 'retryDelay') ||
        isIn(step.after, isIn(step.before, 'deviceLost') ? 'attached.opening' : inMeasuring('armed')),
    },
    {
      description: 'an operator can reopen a lost device immediately, and the command has no effect otherwise',
      holds: ({ before, event, after }) =>
        event.type !== 'operator.reopen' ||
        (isIn(before, 'deviceLost') ? isIn(after, 'attached.opening') : after.at.join() === before.at.join()),
    },
    {
      description: 'consecutive empty windows are counted, and any input or a reopened device resets the count',
      holds: (step) => {
        const { emptyWindows } = step.before.context;
        const capture = doneOf(step, 'capture') as Capture | undefined;
        const counted = capture === undefined ? emptyWindows : capture.isReceiving ? 0 : emptyWindows + 1;
        return step.after.context.emptyWindows === (isIn(step.after, 'attached.measuring') ? counted : 0);
      },
    },
  ],
});
