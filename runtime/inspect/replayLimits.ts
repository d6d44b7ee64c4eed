/** Searches a machine's own code for anything that would make a replay of its recorded steps fail. */
import type { AnyStateMachine } from 'xstate';
import type { ReplayLimits } from '../../protocol/programs/reports.ts';
import { isPlainObject } from '../../protocol/valueTypes.ts';
import { stateNodesOf } from '../core/definition/machineNames.ts';
import { transitionsOf } from '../core/machine/xstatePrivate.ts';

const varyingPattern = /\b(?:now|random\w*|uuid\w*|nanoid|getSnapshot)\)?\(|new\sDate\b(?!\([^)])/;
const mutationPattern = /\bcontext\.[\w.]+(?:\s*[-+]?=[^=]|\+\+|--|\.(?:push|add|set|delete)\()/;

export const replayLimitsOf = ({ config, root, implementations }: AnyStateMachine): ReplayLimits => {
  const { actions, guards, delays } = implementations;
  const parts = new Set<unknown>([{ ...config, context: typeof config.context === 'function' && config.context }]);
  // The loop also visits what it adds. XState's own actions are functions that keep their arguments in properties.
  for (const part of parts.add(actions).add(guards))
    if (
      typeof part === 'function' ||
      Array.isArray(part) ||
      (isPlainObject(part) && !('getInitialSnapshot' in Object(part)))
    )
      for (const { value } of Object.values(Object.getOwnPropertyDescriptors(part))) parts.add(value);
  const code = [...parts].filter((part) => typeof part === 'function').join('\n');
  const nodes = stateNodesOf(root);
  const isMissing = (name: unknown, table: object) => typeof name === 'string' && !Object.hasOwn(table, name);
  const obstacles = [
    varyingPattern.test(code) && "the machine reads the clock, random numbers or another actor's state",
    mutationPattern.test(code) && 'the machine changes its context in place',
    (parts.has('#_parent') || code.includes('.sendParent(')) && 'the machine sends events to its parent',
    (nodes.flatMap(transitionsOf).some(({ guard }) => isMissing(Object(guard).type ?? guard, guards)) ||
      nodes.some(({ after }) => after.some(({ delay }) => isMissing(delay, delays)))) &&
      'a guard or delay has no implementation',
  ];
  const needsStart = parts.has('xstate.sendTo') || code.includes('.sendTo(') || nodes.some(({ history }) => history);
  return { needsStart, obstacle: obstacles.find(Boolean) || undefined };
};
