/**
 * Examples for each function of `isochron/inspect`. They are included in docs/api/, and also run without the web UI.
 */
import assert from 'node:assert/strict';
import { createInspect, inspect } from 'isochron/inspect';
import { createActor, createMachine } from 'xstate';

const machine = createMachine({ initial: 'on', states: { on: { on: { press: 'off' } }, off: {} } });

// ── inspect
const lamp = createActor(machine, { inspect }).start();
lamp.send({ type: 'press' });
assert.equal(lamp.getSnapshot().value, 'off');

// ── createInspect
const inspectWithoutContext = createInspect({
  name: 'checkout',
  sanitize: (value, kind) => (kind === 'context' ? {} : value),
});
createActor(machine, { inspect: inspectWithoutContext }).start().stop();
