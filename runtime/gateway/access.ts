/**
 * The argument and the result of the application's `authorize` callback for `httpHandler`. Any unexpected result denies
 * access.
 */
import type { AnyEventObject } from 'xstate';
import { IsochronError } from '../../protocol/errors.ts';

/** What a caller wants to do. Subscribing counts as `read`. The `event` and the `input` have not been validated yet. */
export type Access<Name extends string = string> = {
  /** The HTTP request, from which you can read the caller's credentials. */
  readonly request: Request;
  /** The name of the keyed actors that the caller addresses. */
  readonly actor: Name;
  /** The key of the addressed actor. */
  readonly key: string;
} & (
  | { readonly action: 'read'; readonly event?: undefined }
  | { readonly action: 'send'; readonly event: AnyEventObject }
  | { readonly action: 'create'; readonly event?: undefined; readonly input: unknown }
);

/**
 * A result of `authorize` that allows the access and identifies the caller. A grant also lets the caller read the
 * actor's state over the multiplexed event stream. That stream has its own URL, so `authorize` must not rely on
 * middleware that protects only the actor's URL.
 */
export interface AccessGrant {
  /**
   * A stable identity of 1 to 1,000 characters, such as a user id. Each caller has its own idempotency keys, and the
   * machine can read the identity with `callerOf(event)`.
   */
  readonly caller: string;
  /**
   * A label, such as a role, that selects which parts of the state the caller may read. It is passed to the `project`
   * option of `keyed`.
   */
  readonly audience?: string | undefined;
}

const callerLengthMax = 1_000;

/** @throws IsochronError with the status 403, or TypeError if a grant is malformed */
export const parseAccessGrant = (result: unknown, { action }: Access): Partial<AccessGrant> => {
  if (result === true) return {};
  const { caller, audience } = (typeof result === 'object' ? (result ?? {}) : {}) as Partial<AccessGrant>;
  if (!caller) throw new IsochronError('FORBIDDEN', 403, `the application does not allow this ${action} request`);
  if (typeof caller !== 'string' || caller.length > callerLengthMax)
    throw new TypeError(
      `\`authorize\` must return a \`caller\` that is a string of 1 to ${callerLengthMax} characters`,
    );
  if (audience !== undefined && typeof audience !== 'string')
    throw new TypeError('`authorize` must return an `audience` that is a string');
  return { caller, audience };
};
