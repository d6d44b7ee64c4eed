/**
 * Re-exports the XState functions that the runtime uses, after checking that they exist. With named imports, an
 * unsupported XState version would fail with a module link error instead of a message that lists the supported
 * versions.
 */
import * as xstate from 'xstate';
import { IsochronError } from '../../../protocol/errors.ts';

export const supportedXState = 'XState 5.33.3 or a later 5.x';

/** @throws an error with the code `XSTATE_UNSUPPORTED`, unless `missingNames` is empty */
export const requireXStateParts = (missingNames: readonly string[]): void => {
  if (missingNames.length === 0) return;
  const message = `the installed XState lacks ${missingNames.join(', ')}. Isochron needs ${supportedXState}; if yours is newer, upgrade Isochron or run: npm install xstate@5.33.3`;
  throw new IsochronError('XSTATE_UNSUPPORTED', 500, message, { details: { missing: missingNames } });
};

const functions = {
  and: xstate.and,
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
  and,
  createActor,
  createMachine,
  fromCallback,
  fromPromise,
  getInitialSnapshot,
  getStateNodes,
  matchesState,
  setup,
} = functions;
