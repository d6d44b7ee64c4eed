/**
 * Applies `accepts` to the edit of an internal dead letter, which the actor does not validate. Its event either came
 * from the actor itself, or was deferred by a release up to 0.8, which stored only the parsed form.
 *
 * Parsing an event twice is safe only if the schema is idempotent. One that converts euros to cents would multiply every
 * amount again, including those that the operator did not touch.
 */
import { isDeepStrictEqual } from 'node:util';
import type { AnyEventObject } from 'xstate';
import type { AnyDefinition } from '../core/definition/define.ts';
import { exposeCaller } from '../core/messaging/caller.ts';
import { validateCopy } from '../core/messaging/validateEvent.ts';

const notEditableMessage =
  'this deferred event cannot be edited, because it is stored in parsed form and `accepts` would transform it again; ' +
  'resend it unchanged, or send a corrected event and remove the dead letter';

/** Whether parsing has changed none of the event's values. It may have added or stripped fields. */
const retainsValues = (event: AnyEventObject, parsed: AnyEventObject): boolean =>
  Object.entries(event).every(([name, value]) => !(name in parsed) || isDeepStrictEqual(value, parsed[name]));

/** Returns the event to resend, or undefined if the edit is refused. In that case, `onInvalid` receives the reason. */
export const parseEditedEvent = (
  definition: Pick<AnyDefinition, 'accepts' | 'defers' | 'durable'>,
  original: AnyEventObject,
  edited: AnyEventObject,
  onInvalid: (error: unknown) => void,
): AnyEventObject | undefined => {
  if (isDeepStrictEqual(original, edited)) return edited;
  const parsedOriginal = validateCopy(definition, original);
  const acceptsOriginal = parsedOriginal !== undefined && retainsValues(original, parsedOriginal);
  // The schema need not describe the events of tasks and timers.
  if (!acceptsOriginal && definition.defers?.includes(edited.type) !== true) return edited;

  const validated = validateCopy(definition, edited, undefined, { invalid: onInvalid });
  if (validated === undefined) return undefined;
  const parsed = exposeCaller(validated);
  // A later release may reject the original, so the edit is tested too.
  const parsedAgain = validateCopy(definition, parsed);
  const transformsOriginal = parsedOriginal !== undefined && !acceptsOriginal;
  if (transformsOriginal || parsedAgain === undefined || !retainsValues(parsed, parsedAgain)) {
    onInvalid(new TypeError(notEditableMessage));
    return undefined;
  }
  // A field that the runtime has set must not be stripped.
  const strippedFields = Object.entries(edited).filter(([name]) => name in original && !(name in parsed));
  return { ...parsed, ...Object.fromEntries(strippedFields) };
};
