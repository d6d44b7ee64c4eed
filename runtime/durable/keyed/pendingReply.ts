/**
 * Computes the reply to one request while its event is dispatched. That happens before the new state is saved, so a
 * reply that throws or cannot be stored rolls the event back, like an action that throws.
 */
import type { AnyEventObject, AnyMachineSnapshot } from 'xstate';
import { errorText, IsochronError } from '../../../protocol/errors.ts';
import { isPromiseLike } from '../../../timing/promises.ts';
import type { AnyDefinition } from '../../core/definition/define.ts';
import type { Replying, RequestError } from '../../core/definition/replies.ts';
import type { DeliveryListener } from '../../core/instance/dispatch.ts';
import { copyChanges } from '../../core/machine/copyChanges.ts';
import type { MachineView } from '../../core/machine/view.ts';
import { repliesBytesMax } from '../activation/outcomes.ts';
import { valueToBytes } from '../valueBytes.ts';

const messageLengthMax = 1_000;

export class PendingReply implements DeliveryListener {
  /** The encoded reply if the event was handled, and otherwise the encoded error. */
  data: Uint8Array | undefined;
  /** Whether the actor declined the event, which is a normal outcome and not a failure. */
  isRefused = false;
  readonly #definition: AnyDefinition;
  #event: AnyEventObject;

  constructor(definition: AnyDefinition, event: AnyEventObject) {
    this.#definition = definition;
    this.#event = event;
  }

  /** Called instead of `before` and `after` if the event fails validation. */
  invalid(error: unknown): void {
    this.data = encodeError(error);
  }

  /**
   * Called before the dispatch. If the definition has an `errors` entry for the event, a transition that does nothing
   * is a refusal too, because that is how a state forbids its parent's transition.
   */
  before(event: AnyEventObject, view: MachineView): void {
    this.#event = event;
    if (findEventFunction(this.#definition.errors, event) !== undefined)
      this.isRefused = !(view as AnyMachineSnapshot).can(event);
  }

  /** A deferred event is accepted, but its reply cannot be computed before it is handled. */
  deferred(): void {
    this.isRefused = false;
  }

  /** Called after the dispatch. Computes the reply, or the error if the event was refused. */
  after(view: MachineView, isHandled: boolean): void {
    const { value, context, output } = view;
    const event = this.#event;
    const { replies, errors } = this.#definition;
    this.isRefused ||= !isHandled;
    const compute = findEventFunction(this.isRefused ? errors : replies, event);
    const result = compute?.({ value, context: this.isRefused ? this.#copyContext(context) : context, output, event });
    if (isPromiseLike(result))
      throw new TypeError(`the reply to '${event.type}' is a promise: invoke a task instead, and wait with \`until\``);
    this.data = result === undefined ? undefined : encodeReply(result);
  }

  /** A refusal saves nothing, so a change that `errors` made in place would be stored with a later event. */
  #copyContext(context: unknown): unknown {
    const unstoredFields = this.#definition.durable?.except ?? [];
    const sharedParts = Object.entries(context as object).filter(([name]) => unstoredFields.includes(name));
    return copyChanges(context, Object.fromEntries(sharedParts));
  }

  /** Records the error that ended the dispatch. Returns true if it is a business error. */
  recordError(error: unknown): boolean {
    this.data = encodeError(error);
    this.isRefused = isBusinessError(error);
    return this.isRefused;
  }
}

const findEventFunction = (functions: Replying['replies'], { type }: AnyEventObject) =>
  functions !== undefined && Object.hasOwn(functions, type)
    ? (functions[type] as ((args: object) => unknown) | undefined)
    : undefined;

const unprocessableStatus = 422;

/**
 * Whether the application threw this error to refuse the request. The runtime's own errors are subclasses with statuses
 * such as 409 or 413, and still count as crashes.
 */
const isBusinessError = (error: unknown): boolean =>
  error instanceof IsochronError &&
  (error.status === unprocessableStatus ||
    (error.constructor === IsochronError && error.status >= 400 && error.status < 500));

/** @throws if the value is not plain data, or is too large */
const encodeReply = (value: unknown): Uint8Array => valueToBytes(value, 'reply', repliesBytesMax);

/**
 * Encodes an `IsochronError` for the caller. Any other error is withheld, and operators find its text in the dead
 * letter.
 */
export const encodeError = (error: unknown): Uint8Array | undefined => {
  if (!(error instanceof IsochronError)) return undefined;
  const { code, status, details } = error;
  const summary: RequestError = { code, status, message: errorText(error).slice(0, messageLengthMax) };
  try {
    return encodeReply({ ...summary, details });
  } catch (cause) {
    // The caller still learns the code if the details cannot be stored.
    return encodeReply({ ...summary, details: { omitted: errorText(cause).slice(0, messageLengthMax) } });
  }
};
