/** A plain XState program with `isochron/inspect`. */
import { createActor } from 'xstate';
import { createInspect } from '../../client/inspect.ts';
import type { Contestant, OpenContestant } from '../actors/contestant.ts';
import { inspectedCounter } from './counter.ts';

export const open: OpenContestant = ({ viewer = '' }): Contestant =>
  inspectedCounter((machine) => createActor(machine, { inspect: createInspect({ url: viewer }) }));
