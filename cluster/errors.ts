/**
 * Errors about a cluster on disk or on this machine, and helpers that format Node.js and OS errors. There is one class
 * for each way in which a caller can react, and messages suggest the next command.
 */

import { errorText, IsochronError } from '../protocol/errors.ts';
import { editDistance, toSingleLine } from '../protocol/text.ts';
import { commandText, type ServiceAction, serviceCommand } from './commandText.ts';

/** The command line is invalid. Exit code 2. */
export class UsageError extends IsochronError {
  constructor(message: string, options: { readonly cause?: unknown } = {}) {
    super('USAGE', 400, message, options);
  }
}

/** A file is missing or invalid. The message gives the file, the field and what was expected. Exit code 2. */
export class FileError extends IsochronError {
  constructor(file: string, field: string, expected: string, cause?: unknown) {
    super('FILE_INVALID', 400, field === '' ? `${file}: ${expected}` : `${file}: ${field}: ${expected}`, {
      cause,
      details: { file, field, expected },
    });
  }
}

/** No cluster is running on this machine, or the selected cluster is not running. Exit code 6. */
export class ClusterUnavailableError extends IsochronError {
  constructor(message: string) {
    super('CLUSTER_UNAVAILABLE', 503, message);
  }
}

/** The command needs `up`, but these nodes run without it and must be controlled on their own machines. Exit code 6. */
export class UnmanagedNodeError extends ClusterUnavailableError {
  constructor(names: readonly string[], action: ServiceAction) {
    const commands = names.map((name) => serviceCommand(action, name));
    const location = names.length === 1 ? 'its machine' : 'their machines, one at a time';
    super(`no 'isochron up' manages ${formatNameList(names)}; run this on ${location}: ${commands.join('; ')}`);
  }
}

/** A local cluster is unreachable from here, but there is no proof that it has stopped. Exit code 6. */
export class ClusterHiddenError extends ClusterUnavailableError {
  readonly dir: string;

  /** @param evidence why the cluster may be running */
  constructor(dir: string, evidence: string) {
    super(
      `the cluster in ${dir} is not visible from here, but ${evidence}; run this command as the user and in the container that started it, or use the service manager that runs its nodes`,
    );
    this.dir = dir;
  }

  /** Returns the error for a command that would otherwise report a stop. */
  toRefusal(): IsochronError {
    return new IsochronError('PROCESS_NOT_VISIBLE', 409, this.message, { details: { dir: this.dir } });
  }
}

/** The command needs a process's supervisor, but the processes of an application have none in Isochron. Exit code 6. */
export class UnsupervisedProcessError extends ClusterUnavailableError {
  constructor(command: string, names: readonly string[]) {
    super(
      `${command} does not apply to a whole process of an application (${formatNameList(names)}); use its process manager, or specify one of the actors that isochron tree lists`,
    );
  }
}

/** A local cluster is not running. Exit code 6, or 3 for `status`. */
export class ClusterStoppedError extends ClusterUnavailableError {
  readonly cluster: string;
  /** The command that starts the cluster. */
  readonly start: string;

  constructor(reason: string, { cluster, start }: Pick<ClusterStoppedError, 'cluster' | 'start'>) {
    super(`${reason}; start it with: ${start}`);
    this.cluster = cluster;
    this.start = start;
  }
}

/** The cluster or application has no such `<id>`. Exit code 4. */
export class UnknownIdError extends IsochronError {
  constructor(id: string, knownIds: readonly string[] = []) {
    const suggestion = closestKnownId(id, knownIds);
    const hint = knownIds.length === 0 ? '' : `; known: ${formatNameList(knownIds)}`;
    super(
      'UNKNOWN_ID',
      404,
      `there is no '${id}'${suggestion === undefined ? hint : `; did you mean ${suggestion}?`}`,
      {
        details: { id },
      },
    );
  }
}

const listedNamesMax = 20;

const formatNameList = (names: readonly string[]): string =>
  names.length <= listedNamesMax
    ? names.join(', ')
    : `${names.slice(0, listedNamesMax).join(', ')} and ${names.length - listedNamesMax} more`;

/** Suggestions tolerate one typo per this many characters. */
const charsPerTypo = 4;

/** Returns the closest known ID. A full path as printed by `tree` is first shortened to its node and name. */
const closestKnownId = (id: string, knownIds: readonly string[]): string | undefined => {
  const parts = id.split('/');
  const name = parts.at(-1) ?? '';
  const shortId = parts.length > 2 ? `${parts[0]}/${name}` : id;
  const [closest] = knownIds
    .map((candidate) => ({ candidate, distance: editDistance(shortId, candidate) }))
    .filter(({ distance }) => distance <= Math.ceil(name.length / charsPerTypo))
    .sort((a, b) => a.distance - b.distance);
  // An ID that only lacks its node prefix is a better suggestion than one with a similar spelling.
  return knownIds.find((candidate) => candidate.endsWith(`/${id}`)) ?? closest?.candidate;
};

/** An actor is not running because its node or supervisor is down. Exit code 3. */
export class AncestorInactiveError extends IsochronError {
  constructor(id: string, ancestor: string, status: string) {
    const hint =
      status === 'stopped' || status === 'failed' ? `; start it with: ${commandText(['start', ancestor])}` : '';
    const consequence = id === ancestor ? '' : `'${id}' is not running: `;
    super('UNIT_STATE', 409, `${consequence}'${ancestor}' is ${status}${hint}`, {
      details: { id, above: ancestor, status },
    });
  }
}

/** The target directory is not empty, and `init`, `join` and `restore` never overwrite. Exit code 1. */
export class TargetNotEmptyError extends IsochronError {
  constructor(dir: string, remedy = '') {
    const message = `${dir} is not empty; nothing was written${remedy && `: ${remedy}`}`;
    super('TARGET_NOT_EMPTY', 409, message, { details: { dir } });
  }
}

/**
 * The cluster shut down because a node could not start or `host` failed. `up` exits with that node's exit code, such as
 * 2 for an invalid file or 6 for a full disk.
 */
export class ClusterEndedError extends IsochronError {
  constructor(message: string, exitCode = 1) {
    super('CLUSTER_ENDED', 500, message, { details: { exitCode } });
  }
}

// ── Node.js and OS errors ──

/** Returns a system error's code, such as `ENOSPC` or `EADDRINUSE`, or an empty string for other errors. */
export const systemCodeOf = (error: unknown): string =>
  error instanceof Error && 'code' in error && typeof error.code === 'string' ? error.code : '';

/** The error codes with which the OS denies access to a path. */
const accessErrors: Readonly<Record<string, string>> = {
  EACCES: 'permission denied',
  EPERM: 'permission denied',
  EROFS: 'read-only file system',
};

/** Checks whether the OS denied this user access to a file or folder. */
export const isAccessDenied = (error: unknown): boolean => systemCodeOf(error) in accessErrors;

/** Returns the message of any thrown value, on one line. */
export const messageOf = (error: unknown): string => {
  const { path } = Object(error) as { readonly path?: unknown };
  const accessError = accessErrors[systemCodeOf(error)];
  if (accessError !== undefined && typeof path === 'string')
    return `${path}: ${accessError}; choose a folder that this user can write to, or change its owner`;
  if (systemCodeOf(error) === 'ENOSPC') return `the disk is full (${toSingleLine(String((error as Error).message))})`;
  return toSingleLine(errorText(error));
};
