/**
 * A singleton runs in exactly one of the processes that have it in their tree. It is one activation that is never
 * passivated. Unlike a keyed actor, it is a supervised child in its own right: it exits when its machine finishes or
 * cannot start, and it may run in a thread or a process.
 */
import type { AnyStateMachine } from 'xstate';
import { missingModuleMessage, moduleOf } from '../../base/builtModule.ts';
import type { ChildHandle, ChildHooks, ProgramContext } from '../../core/child/child.ts';
import { type ActorDefinition, anyDefinition, rejectBareMachine } from '../../core/definition/define.ts';
import { defaultMailbox } from '../../core/messaging/mailbox.ts';
import { withBackoffDefaults } from '../../options/backoff.ts';
import { checkOptions } from '../../options/check.ts';
import { DefinitionError } from '../../options/definitionError.ts';
import { optionTable } from '../../options/table.ts';
import { type ActorOptions, type ChildDefinition, childRulesOf, program } from '../../supervisor/tree.ts';
import { taskTimeoutMsOf } from '../../supervisor/treeDrain.ts';
import { hasBroker } from '../../world/world.ts';
import { LocalSingleton } from './localSingleton.ts';
import { SharedSingleton } from './sharedSingleton.ts';

/** The options of `singleton`. */
export interface SingletonOptions<M extends AnyStateMachine>
  extends Pick<
    ActorOptions<M>,
    'name' | 'restart' | 'shutdown' | 'backoff' | 'isolation' | 'heapMb' | 'hungAfterMs' | 'input'
  > {
  /** How many events its inbox on NATS can hold. The default is 1,024. */
  readonly capacity?: number;
}

/**
 * Returns a supervised child that runs in one process at a time, namely the one that holds its lease. Without `nats`, it
 * runs in this process.
 * @throws DefinitionError if the actor is not durable, or an option is invalid
 */
export const singleton = <M extends AnyStateMachine>(
  definition: ActorDefinition<M>,
  options: SingletonOptions<NoInfer<M>> = {},
): ChildDefinition => {
  rejectBareMachine('singleton', definition);
  checkOptions(definition.name, options, optionTable.singleton);
  const {
    isolation = 'inline',
    heapMb,
    hungAfterMs,
    input,
    capacity = defaultMailbox.capacity,
    ...childOptions
  } = options;
  const { durable, name } = definition;
  if (durable === undefined)
    throw new DefinitionError(name, 'durable', 'is missing: the next process resumes from the stored state');
  if (isolation !== 'inline' && moduleOf(definition) === undefined)
    throw new DefinitionError(name, 'module', missingModuleMessage);
  const actor = anyDefinition(definition);
  const start = (hooks: ChildHooks, incarnation: number, context?: ProgramContext): ChildHandle => {
    const programContext = context as ProgramContext;
    const limits = { isolation, heapMb, hungAfterMs, input };
    const tasksMs = taskTimeoutMsOf(childRulesOf(child).shutdown);
    const backoff = childOptions.restart === 'temporary' ? undefined : withBackoffDefaults(childOptions.backoff);
    const settings = { definition: actor, limits, incarnation, context: programContext, hooks, tasksMs, backoff };
    return hasBroker(programContext.world) ? new SharedSingleton(settings, capacity) : new LocalSingleton(settings);
  };
  const child = program({ name, start, isSingleton: true, actor }, childOptions);
  return child;
};
