/** A plain XState program with `isochron/inspect`. */
import { createActor } from 'xstate';
import { createInspect } from '../../client/inspect.ts';
import type { BenchSubject, SubjectFactory } from '../actors/contestant.ts';
import { inspectedCounter } from './counter.ts';

export const open: SubjectFactory = ({ viewer = '' }): BenchSubject =>
  inspectedCounter((machine) => createActor(machine, { inspect: createInspect({ url: viewer }) }));
