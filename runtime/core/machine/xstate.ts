/**
 * The functions that the runtime imports from XState. A named import that another version lacks would fail while the
 * modules are linked, before any check could name the supported versions.
 */
import * as xstate from 'xstate';
import { IsochronError } from '../../../protocol/errors.ts';

export const supportedXState = 'XState 5.33.3 or a later 5.x';

/** @throws an error with the code `XSTATE_UNSUPPORTED`, unless `missing` is empty */
export const requireXStateParts = (missing: readonly string[]): void => {
  if (missing.length === 0) return;
  const message = `the installed XState lacks ${missing.join(', ')}. Isochron needs ${supportedXState}; if yours is newer, upgrade Isochron or run: npm install xstate@5.33.3`;
  throw new IsochronError('XSTATE_UNSUPPORTED', 500, message, { details: { missing } });
};

const functions = {
  assign: xstate.assign,
  createActor: xstate.createActor,
  createMachine: xstate.createMachine,
  fromCallback: xstate.fromCallback,
  fromPromise: xstate.fromPromise,
  getInitialSnapshot: xstate.getInitialSnapshot,
  getStateNodes: xstate.getStateNodes,
  matchesState: xstate.matchesState,
  setup: xstate.setup,
};

requireXStateParts(Object.entries(functions).flatMap(([name, value]) => (typeof value === 'function' ? [] : name)));

export const {
  assign,
  createActor,
  createMachine,
  fromCallback,
  fromPromise,
  getInitialSnapshot,
  getStateNodes,
  matchesState,
  setup,
} = functions;
