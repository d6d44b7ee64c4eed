/**
 * Separates the request ids of the application, of anonymous remote callers, and of each identified caller.
 *
 * The scope travels and is stored beside the hash of an id, and is not part of that hash. Release 0.5 knows no scopes, so
 * this lets a retry find its first attempt, whichever release sent, handled or stored either of them. A request whose
 * scope is unknown matches every scope.
 */
import { sha256Hex } from '../../../protocol/crypto.ts';
import { tagBytes } from './requests/requestRow.ts';

/** The scope of the application's own requests. */
export const localScope = 'local';
const anonymousScope = 'remote';
const callerPrefix = 'caller/';

export const remoteScopeOf = (caller: string | undefined): string =>
  caller === undefined ? anonymousScope : callerPrefix + caller;

export const callerOfScope = (scope: string | undefined): string | undefined =>
  scope?.startsWith(callerPrefix) ? scope.slice(callerPrefix.length) : undefined;

/** A tag is the hash of a scope, in hex. */
const unknownTag = '00'.repeat(tagBytes);
const localTag = 'ff'.repeat(tagBytes);

/** The owner appends one of these marks to the sender id of a request. A hash follows all but the first. */
const marks = { unknown: '*', local: '+', anonymous: '~', identified: '@' } as const;
const remoteSuffixPattern = new RegExp(`^[${marks.anonymous}${marks.identified}][0-9a-f]+$`);

const markOf = (scope: string): string => {
  if (scope === localScope) return marks.local;
  return scope === anonymousScope ? marks.anonymous : marks.identified;
};

/**
 * Returns the sender id under which the owner handles a request. The idempotency keys of actions are derived from it, so
 * it includes the actor: one id may be sent to many actors, and a provider would drop all their payments but one.
 */
export const scopedSender = (sender: string, scope: string | undefined, actor: string): string => {
  if (scope === undefined) return sender + marks.unknown;
  return sender + markOf(scope) + sha256Hex(`${actor} ${scope}`).slice(0, 2 * tagBytes);
};

/** An event from release 0.5 keeps the id that an owner of that release gave it. */
export const withoutUnknownScope = (sender: string): string =>
  sender.endsWith(marks.unknown) ? sender.slice(0, -1) : sender;

/** @param suffix what follows the hash of the id in a sender id */
export const tagOf = (suffix: string): string => {
  if (suffix === marks.unknown) return unknownTag;
  return remoteSuffixPattern.test(suffix) ? suffix.slice(1) : localTag;
};

export const isIdentified = (sender: string): boolean => sender.includes(marks.identified);
