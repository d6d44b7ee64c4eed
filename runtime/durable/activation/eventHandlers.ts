/**
 * Decides whether an ignored outbox event may be dropped. A state may ignore an event by design, but during a rolling
 * upgrade the sender's version of the machine may have handled it. The sender never learns the outcome, so in that case
 * the event becomes a dead letter.
 */
import type { AnyStateMachine } from 'xstate';
import type { AnyDefinition } from '../../core/definition/define.ts';
import { hasEventType, stateNodesOf } from '../../core/definition/machineNames.ts';
import { signatureOf } from '../../core/evolution/signature.ts';
import { warnOnce } from '../../options/warnings.ts';
import { type Batch, eventIdOf } from './batch.ts';
import { isResentDeadLetter } from './outcomes.ts';

export const versionMismatchMessage = 'a process with another version of the machine ignored this event';
const unknownTypeMessage = 'the machine that received this event does not know its type';

const signatureCache = new WeakMap<AnyStateMachine, ReadonlyMap<string, string>>();

const computeSignaturesByType = ({ root }: AnyStateMachine): ReadonlyMap<string, string> => {
  const statePathsByType = new Map<string, string[]>();
  for (const { path, transitions } of stateNodesOf(root))
    for (const type of transitions.keys())
      statePathsByType.set(type, [...(statePathsByType.get(type) ?? []), `/${path.join('.')}`]);
  const wildcards = [...statePathsByType].filter(([type]) => type.endsWith('*')).flat(2);
  statePathsByType.set('*', []);
  return new Map(
    [...statePathsByType].map(([type, states]) => [type, signatureOf([...states, ...wildcards].sort().join())]),
  );
};

/** Returns a signature of the states that handle an event type. */
export const handlersSignatureOf = (machine: AnyStateMachine, type: string): string => {
  const byType = signatureCache.get(machine) ?? computeSignaturesByType(machine);
  signatureCache.set(machine, byType);
  return byType.get(type) ?? byType.get('*') ?? '';
};

/** In a machine's `meta`, this says that an event for a finished actor is a harmless duplicate, as it is for a job. */
export const lateEventsMeta = { dropsLateEvents: true } as const;

export const dropsLateEvents = ({ config }: AnyStateMachine): boolean => config.meta === lateEventsMeta;

/** Returns the result that makes an ignored event a dead letter, or undefined if it may be dropped. */
export const deadLetterResultIfIgnored = ({ machine, name }: AnyDefinition, batch: Batch, index: number) => {
  // An event that is not from an outbox needs no dead letter, because its sender is told that it was refused.
  if (batch.origins?.[index] === undefined) return undefined;
  const { type = '' } = batch.events[index] ?? {};
  const id = eventIdOf(batch, index);
  const deadLetterResult = (error: string) => ({ outcome: 'invalid', error }) as const;
  // If a singleton ignores a resent dead letter, store it again. The original was deleted when the event reached the
  // inbox.
  if (isResentDeadLetter(id)) return deadLetterResult('the actor ignored this event when it was resent');
  const isKnownType = hasEventType(machine, type);
  const senderSignature = batch.handlers?.[index];
  const isSameVersion = senderSignature === undefined || senderSignature === handlersSignatureOf(machine, type);
  if (isKnownType && isSameVersion) return undefined;
  warnOnce(
    'ISOCHRON_OUTBOX_EVENT_IGNORED',
    `An outbox event for '${name}'`,
    `became a dead letter, because this version of its machine does not handle ${JSON.stringify(type)}. Resend it once every process handles the event. To avoid this, deploy a new handler before the code that sends its event.`,
  );
  return deadLetterResult(isKnownType ? versionMismatchMessage : unknownTypeMessage);
};
