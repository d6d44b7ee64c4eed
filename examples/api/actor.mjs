/** Examples for the functions that only `isochron/actor` exports. They are included in docs/api/. */
import assert from 'node:assert/strict';
import { anyDefinition, defineActor } from 'isochron/actor';
import { createMachine } from 'xstate';

// ── anyDefinition
// In TypeScript, this lets one array hold definitions with different machines.
const lamp = defineActor({ name: 'lamp', machine: createMachine({}) });
const door = defineActor({ name: 'door', machine: createMachine({ initial: 'shut', states: { shut: {} } }) });
const definitions = [anyDefinition(lamp), anyDefinition(door)];
assert.deepEqual(
  definitions.map(({ name }) => name),
  ['lamp', 'door'],
);
