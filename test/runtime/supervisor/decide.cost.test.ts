/**
 * Tests that the cost per child does not grow with the number of siblings, by comparing one supervisor with 10 000
 * children against 100 supervisors with 100 each. `npm run bench -- actors` measures the absolute cost.
 */
// @module-tag slow
import { expect, test } from 'vitest';
import { decide } from '../../../runtime/supervisor/decide.ts';
import type { ChildRules } from '../../../runtime/supervisor/model.ts';
import { initialState, type SupervisorState } from '../../../runtime/supervisor/state.ts';
import { countChildren } from '../../../runtime/supervisor/views.ts';
import { child, shutdown } from '../../support/runtime/decisions.ts';

const childCount = 10_000;
const rounds = 3;
/** If each decision scanned all siblings, the ratio would be about 100. */
const growthMax = 10;
const moment = { nowMs: 0, fraction: 0 };
const rules = { strategy: 'dynamic', intensity: 1, periodMs: 1_000, autoShutdown: 'never', children: [] } as const;

const added = (children: readonly ChildRules[]): SupervisorState => {
  const state = initialState(rules);
  decide(state, { type: 'start' }, moment);
  for (const one of children) {
    decide(state, { type: 'command.add', rules: one }, moment);
    decide(state, { type: 'child.started', id: one.id, incarnation: 1 }, moment);
  }
  return state;
};

const stop = (state: SupervisorState, children: readonly ChildRules[]): void => {
  for (const { id } of children) {
    decide(state, { type: 'command.stop', id }, moment);
    decide(state, { type: 'child.exited', id, incarnation: 1, reason: shutdown }, moment);
  }
};

const groupsOf = (size: number): readonly (readonly ChildRules[])[] =>
  Array.from({ length: childCount / size }, (_, group) =>
    Array.from({ length: size }, (_, index) => child(`worker-${group * size + index}`)),
  );

/** Returns the CPU time per child in microseconds, from its addition to its exit. */
const costOf = (groups: readonly (readonly ChildRules[])[]): number => {
  const before = process.cpuUsage();
  const states = groups.map(added);
  for (const state of states) expect(countChildren(state).active).toBe(childCount / groups.length);
  for (const [index, state] of states.entries()) stop(state, groups[index] ?? []);
  const { user, system } = process.cpuUsage(before);
  for (const state of states) expect(countChildren(state).specs).toBe(0);
  return (user + system) / childCount;
};

test('the cost per child does not grow with the number of siblings', () => {
  const [many, few] = [groupsOf(childCount), groupsOf(100)];
  costOf(many);
  costOf(few);
  const ratios = Array.from({ length: rounds }, () => costOf(many) / costOf(few)).sort((one, other) => one - other);
  expect(ratios[Math.floor(rounds / 2)]).toBeLessThan(growthMax);
});
