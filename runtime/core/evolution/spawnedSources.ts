/**
 * Finds the current source name of a child that was spawned from inline logic. That name is a position in the machine,
 * which an edit may shift.
 */
import type { AnyStateMachine } from 'xstate';
import { isMachine } from '../definition/machineNames.ts';
import type { PersistedChild } from '../machine/persistedState.ts';
import { inlineSpawnsOf, isInlineSource, logicByName } from '../state/actorSources.ts';
import { machineSignature } from './signature.ts';
import type { StateResolver } from './stateNames.ts';

/** Splits an inline source into the position in a list, the state's id, and the list. */
const inlineSourcePattern = /^(xstate\.(?:spawn|invoke)\.\d+\.)(.+?)(\.(?:entry|exit|on\..+))?$/s;

/** Identifies the logic by the child's explicit id, else by its machine's checksum, else by its renamed state. */
export const findSpawnedSource = (machine: AnyStateMachine, resolver: StateResolver, child: PersistedChild): string => {
  if (!isInlineSource(child.source)) return child.source;
  const logics = logicByName(machine);
  const [, position, stateId = '', list = ''] = inlineSourcePattern.exec(child.source) ?? [];
  const state = logics.has(child.source) ? undefined : resolver.findById(stateId);
  const renamedSource = state === undefined ? child.source : `${position}${state.id}${list}`;
  const sourcesById = inlineSpawnsOf(machine).flatMap(({ id, source }) => (id === child.id ? source : []));
  const sourcesBySignature = [...logics].flatMap(([source, logic]) =>
    isMachine(logic) && machineSignature(logic) === child.logic ? source : [],
  );
  const sources = sourcesById.length > 0 ? sourcesById : sourcesBySignature;
  const isAmbiguous = new Set(sources.map((source) => logics.get(source))).size > 1;
  return sources.includes(renamedSource) || isAmbiguous ? renamedSource : (sources[0] ?? renamedSource);
};
