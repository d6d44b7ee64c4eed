/**
 * A *scope* is a namespace for request ids. The application has one, anonymous remote callers share one, and each
 * identified caller has its own.
 *
 * The scope is sent and stored next to the hash of an id, instead of being part of that hash. Releases up to 0.5 stored
 * no scopes, and a request that they stored matches every scope.
 */
import { sha256Hex } from '../../../protocol/crypto.ts';
import { tagBytes } from './requests/requestRow.ts';

/** The scope of the application's own requests. */
export const localScope = 'local';
const anonymousScope = 'remote';
const callerPrefix = 'caller/';

export const remoteScopeOf = (caller: string | undefined): string =>
  caller === undefined ? anonymousScope : callerPrefix + caller;

export const callerOfScope = (scope: string): string | undefined =>
  scope.startsWith(callerPrefix) ? scope.slice(callerPrefix.length) : undefined;

/** The request table stores a scope as a *tag*, which is its hash in hex. This tag is reserved. */
const localScopeTag = 'ff'.repeat(tagBytes);

/** One of these characters is appended to a request's sender id, followed by the scope's hash. */
const scopeMarkers = { local: '+', anonymous: '~', identified: '@' } as const;
const remoteSuffixPattern = new RegExp(`^[${scopeMarkers.anonymous}${scopeMarkers.identified}][0-9a-f]+$`);

const markerOfScope = (scope: string): string => {
  if (scope === localScope) return scopeMarkers.local;
  return scope === anonymousScope ? scopeMarkers.anonymous : scopeMarkers.identified;
};

/**
 * Appends the scope to a request's sender id. The hash also covers the actor, because actions derive their idempotency
 * keys from the sender id. If one request id is sent to many actors, each must still get different keys.
 */
export const scopedSender = (sender: string, scope: string, actor: string): string =>
  sender + markerOfScope(scope) + sha256Hex(`${actor} ${scope}`).slice(0, 2 * tagBytes);

/** Extracts the caller's scope tag from `suffix`, which is the part of a sender id after the request id's hash. */
export const parseScopeTag = (suffix: string): string =>
  remoteSuffixPattern.test(suffix) ? suffix.slice(1) : localScopeTag;

export const hasIdentifiedCaller = (sender: string): boolean => sender.includes(scopeMarkers.identified);
