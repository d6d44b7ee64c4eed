/**
 * Keyed actors (virtual actors, as in Orleans) are addressed by a key, such as an order number. The first event
 * activates one, it is passivated when it is idle, and it runs in one of the processes that have `keyed(…)` in their tree.
 *
 * Keyed actors have no durable inbox. The owner acknowledges an event once the resulting state is committed, which takes
 * one write instead of two. In exchange, a sender retries an event until it is acknowledged, and the record deduplicates
 * the retries.
 */
import type { AnyStateMachine } from 'xstate';
import { checkCustomSubject } from '../../../bus/subjects.ts';
import type { ChildHandle, ChildHooks, ProgramContext } from '../../core/child/child.ts';
import {
  type ActorDefinition,
  type AnyDefinition,
  anyDefinition,
  rejectBareMachine,
} from '../../core/definition/define.ts';
import { checkOptions } from '../../options/check.ts';
import { DefinitionError } from '../../options/definitionError.ts';
import { optionTable } from '../../options/table.ts';
import { type ChildDefinition, program } from '../../supervisor/tree.ts';
import { KeyedUnit } from './keyedUnit.ts';
import type { CustomRunner } from './machineRun.ts';
import { type KeyedOptions, toKeyedSettings } from './options.ts';

/** The name is part of the keys in the store, whose length is limited. */
const nameLengthMax = 64;
/** These fields of a definition need an actor that is always running, but keyed actors are passivated. */
const unsupportedFields = ['receives', 'answers', 'hears', 'serves', 'states'] as const;

/**
 * Returns a supervised child that runs the actors of one definition by key. `system.actor(definition, key)` addresses one.
 * @throws DefinitionError if the actors could not be passivated, or an option is invalid
 */
export const keyed = <M extends AnyStateMachine>(
  definition: ActorDefinition<M>,
  options: KeyedOptions<NoInfer<M>> = {},
): ChildDefinition => keyedWithRunner(anyDefinition(definition), options as KeyedOptions, undefined);

/** @internal Like `keyed`, for actors that `runner` runs in place of XState. */
export const keyedWithRunner = (
  definition: AnyDefinition,
  options: KeyedOptions,
  runner: CustomRunner | undefined,
): ChildDefinition => {
  rejectBareMachine('keyed', definition);
  checkOptions(definition.name, options, optionTable.keyed);
  const { name, durable, restore } = definition;
  const { shutdown, subject } = options;
  const definitionError = (field: string, message: string) => new DefinitionError(name, field, message);
  if (durable === undefined)
    throw definitionError('durable', 'is missing: a passivated actor resumes from its stored state');
  if (name.length > nameLengthMax)
    throw definitionError('name', `must have at most ${nameLengthMax} characters for keyed actors`);
  if (subject !== undefined) checkCustomSubject(`${subject}.send`);
  const unsupportedField = unsupportedFields.find((field) => definition[field] !== undefined);
  if (unsupportedField !== undefined)
    throw definitionError(
      unsupportedField,
      'is not supported: a passivated actor receives nothing except its own events',
    );
  const actor = {
    ...definition,
    // Timers must keep their wall-clock deadlines, because time passes while an actor is passivated.
    restore: { ...restore, delays: { '*': 'deadline' } as const },
  };
  const settings = toKeyedSettings(actor, options, runner);
  const start = (hooks: ChildHooks, _incarnation: number, context?: ProgramContext): ChildHandle =>
    new KeyedUnit(settings, context as ProgramContext, hooks);
  return program({ name, start, hasKeys: true, keyedActor: definition }, shutdown === undefined ? {} : { shutdown });
};
