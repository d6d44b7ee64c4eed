/** Replication error codes with their HTTP statuses, and plain-language explanations of system errors. */
import { type ErrorDetails, errorText, IsochronError } from '../../protocol/errors.ts';

const statusByCode = {
  /** The path escapes the folder or is not a valid file name. */
  PATH_INVALID: 400,
  UNREADABLE: 400,
  CHANGE_INVALID: 400,
  SIGNATURE_INVALID: 401,
  /** The content does not match its hash. */
  HASH_MISMATCH: 422,
  /** A replica's clock is far ahead of the server's. */
  CLOCK_AHEAD: 409,
  /** Another folder has already joined under this replica name. */
  REGION_TAKEN: 409,
  /** This replica uses a different conflict strategy from the rest of its sync group. */
  STRATEGY_DIFFERS: 409,
  /** The sync group is encrypted and this folder lacks its key, or vice versa. */
  KEY_DIFFERS: 409,
  /** The replica has not joined the sync group yet, or no writer has created the group on the server. */
  SHARE_MISSING: 404,
  /** The invitation has been used or has expired. */
  INVITATION_OVER: 409,
  /** This folder is read-only, or the operation requires a server run by `isochron replicate serve`. */
  NOT_ALLOWED: 403,
  /** The sync group has no replica with this name. */
  REGION_UNKNOWN: 404,
  /** The `isochron replicate serve` server does not accept this folder's key. */
  LOGIN_OVER: 403,
  /** The folder is missing or has been replaced by a different one. Its disk may be unmounted. */
  FOLDER_AWAY: 503,
  /** Most files have disappeared at once. */
  MANY_DELETIONS: 409,
  /** The folder has changed since the user saw what a command would do. */
  PREVIEW_OUTDATED: 409,
  CONTENT_MISSING: 503,
  /** The server has no space for what this replica is sending. */
  STORE_FULL: 507,
  CONFLICT_UNKNOWN: 404,
  VERSION_UNKNOWN: 404,
} as const;
type ReplicationCode = keyof typeof statusByCode;

export const specialFileReason =
  'pipes, sockets and devices cannot be synced; remove it, or list it in .isochronignore';

/** Suggested fixes for a rejected file, by error code. */
const remedies: Readonly<Record<string, string>> = {
  ENOSPC: 'free some space on this disk',
  EDQUOT: 'free some space on this disk',
  EACCES: 'give this user read and write access',
  EPERM: 'give this user read and write access',
  EROFS: 'give this user write access',
  EBUSY: 'close it in the other application',
  ETXTBSY: 'close it in the other application',
  ENAMETOOLONG: 'give it a shorter name',
  EINVAL: 'rename it',
  EILSEQ: 'rename it',
  PATH_INVALID: 'rename it',
  CONTENT_MISSING: 'start a computer that has a copy of the file',
};

/** Ends the message about a letter case collision. The status shows it as the remedy. */
export const collisionRemedy = 'rename one of the two';
const collisionSuffix = `; ${collisionRemedy}`;

export const remedyFor = ({ code, reason }: Readonly<Record<'code' | 'reason', string>>): string | undefined =>
  reason.endsWith(collisionSuffix) ? collisionRemedy : remedies[code];

/** Removes the path from the start of a reason, for a message that already names the path. */
export const withoutPathPrefix = (reason: string, path: string): string =>
  reason.startsWith(`${path}: `) ? reason.slice(path.length + 2) : reason;

/** Plain-language descriptions of error codes. */
const descriptions: Readonly<Record<string, string>> = {
  ENOSPC: 'the disk is full',
  EDQUOT: "this user's disk quota is exceeded",
  EACCES: 'permission denied for the file or its folder',
  EPERM: 'permission denied for the file or its folder',
  EROFS: 'the disk is read-only',
  EBUSY: 'another application has it open',
  ETXTBSY: 'another application has it open',
  EIO: 'the disk reported an I/O error',
  ENAMETOOLONG: 'its name is too long for this disk',
  EINVAL: 'its name is not valid on this disk',
  EILSEQ: 'its name is not valid on this disk',
  EFBIG: 'it is too large for this disk',
  ENOTSUP: 'this disk does not support this type of file',
  CHANGE_INVALID: 'it was damaged in transit, or comes from a newer release',
  HASH_MISMATCH: 'it was damaged in transit',
  SIGNATURE_INVALID: 'its signature does not match the computer that supposedly sent it',
};

/** Rewrites technical errors, such as `EACCES: permission denied, open '/docs/plan'`, for non-technical users. */
export const simplifyErrorText = (text: string): string =>
  text
    .replace(
      /^the NATS server is not responding$/,
      'the server is not responding; local changes will be sent when it is back',
    )
    .replace(/\bNATS server\b/g, 'server')
    .replace(/\b(E[A-Z]{2,}): .*/s, (match, code: string) => descriptions[code] ?? match);

/** Says why a local file or directory cannot be read, and what to do. */
export const unreadableReason = (error: unknown): string => {
  const { code = '' } = error as { readonly code?: string };
  const remedy = ['EACCES', 'EPERM'].includes(code) ? 'give this user read access' : 'make it readable';
  return `cannot be read: ${descriptions[code] ?? errorText(error)}; ${remedy}, or list it in .isochronignore`;
};

/** Explains in plain language why a file could not be synced. */
export const explainSyncFailure = ({
  code,
  path,
  reason,
  region,
}: Readonly<Record<'code' | 'path' | 'reason' | 'region', string>>) => {
  const description = descriptions[code];
  if (description !== undefined) return `the version from ${region} cannot be stored here: ${description}`;
  const cause = reason.endsWith(collisionSuffix) ? reason.slice(0, -collisionSuffix.length) : reason;
  return simplifyErrorText(withoutPathPrefix(cause, path));
};

export class ReplicationError extends IsochronError {
  declare readonly code: ReplicationCode;

  constructor(code: ReplicationCode, message: string, details: ErrorDetails = {}) {
    super(code, statusByCode[code], message, { details });
  }
}

/** The error for a full disk on the `isochron replicate serve` machine. */
export const hostDiskFullError = (): ReplicationError =>
  new ReplicationError(
    'STORE_FULL',
    "the server's disk is full. Nothing is lost: free some space on that disk, and syncing resumes automatically",
  );

export const isServerFull = (error: unknown): error is ReplicationError =>
  error instanceof ReplicationError && error.code === 'STORE_FULL';

/** Whether the server has refused a write at a storage limit. Unlike a server with a full disk, it can still delete. */
export const isStorageLimitReached = (error: unknown): error is ReplicationError =>
  isServerFull(error) && error.details.isAtLimit === true;
