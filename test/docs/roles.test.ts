/** Tests that every state and transition in the leader, validator and device diagrams exists in a statechart. */
import { describe, expect, test } from 'vitest';
import type { AnyStateMachine } from 'xstate';
import { allMachines } from '../../cli/allMachines.ts';
import { machinesPage } from '../../scripts/reference/machines.ts';
import { roles } from '../../scripts/reference/roles.ts';
import { statesOf, transitionsOf } from '../machines/models/parts.ts';

const machineOf = (name: string) => allMachines[name] as AnyStateMachine;

describe.each(roles)('$name', ({ states, arrows }) => {
  test('has transitions only between its own states, and no unconnected state', () => {
    expect(new Set(Object.keys(arrows).flatMap((arrow) => arrow.split(' → ')))).toEqual(new Set(Object.keys(states)));
  });

  test.each(Object.entries(states))('%s corresponds to the state %s', (_, is) => {
    const [machine = '', ...path] = is.split('.');
    expect(statesOf(machineOf(machine)).map((one) => one.name)).toContain(path.join('.'));
  });

  // test/machines/coverage.test.ts checks that these transitions are reachable.
  test.each(Object.entries(arrows))('%s corresponds to the transition %s', (_, is) => {
    const [, machine = '', transition] = /^(\w+), (.*)$/.exec(is) ?? [];
    expect(transitionsOf(machineOf(machine)).map((one) => one.name)).toContain(transition);
  });
});

test('docs/machines.md has a diagram for each role', () => {
  for (const { name } of roles) expect(machinesPage()).toContain(`### A ${name}\n`);
});
