/** The parts that the models of the three sync strategies have in common. */
import { isDeepStrictEqual } from 'node:util';
import type { Heights, StrategyEvent } from '../../../machines/syncStrategy.ts';
import { isIn, type ModelInvariant, type Step } from './model.ts';

export const controlEvents = (targetHeight: number): readonly StrategyEvent[] => [
  { type: 'strategy.start', height: 0, targetHeight },
  { type: 'strategy.reset' },
];

export const endsWithReport = { state: 'idle', effects: ['reportResult'] };
export const startsVerifying = { state: 'verifying', effects: ['verifyChainTip'] };

/** Checks the parameters of an effect on the steps that call it. */
export const isCalledWith = ({ acts }: Step<unknown>, name: string, expectedParams: unknown): boolean =>
  acts.every(({ effect, params }) => effect !== name || isDeepStrictEqual(params, expectedParams));

export const reportsTruthfully: ModelInvariant<Heights> = {
  description: 'success is reported only after the chain tip was verified, and a failure keeps its code',
  holds: (step) => {
    const isSuccess = isIn(step.before, 'verifying') && step.event.type.startsWith('xstate.done');
    return isCalledWith(step, 'reportResult', { code: isSuccess ? null : (step.event.code ?? 'CRASH') });
  },
};
