/**
 * The web UI backend for synced folders. It forwards requests from the browser to the replicas.
 * The web UI's server has already checked their token.
 */
import type { IncomingMessage, ServerResponse } from 'node:http';
import { basename, isAbsolute, join } from 'node:path';
import { z } from 'zod';
import { shellQuote } from '../../cluster/commandText.ts';
import { messageOf } from '../../cluster/errors.ts';
import { parseValidatedJson, toHttpErrorResponse } from '../../cluster/service/requests.ts';
import { IsochronError } from '../../protocol/errors.ts';
import { jsonResponse, writeResponse } from '../../runtime/observability/http.ts';
import { HttpMethodError, readBody } from '../../runtime/observability/httpRoutes.ts';
import type { Clock } from '../../timing/clock.ts';
import { type ControlReplies, callReplica, controlRequestSchema, readOnlyRequests } from './controlApi.ts';
import { mergeCommand, reftableRecoveryCommand } from './mergeCommand.ts';
import { findReplicatedFolder, readReplicaConfig } from './regionFile.ts';

export interface FolderApiBackend {
  /** Handles requests to `/folders`. Resolves to false for other paths. */
  handle(request: IncomingMessage, response: ServerResponse): Promise<boolean>;
}

export interface FolderOptions {
  /** Paths of the synced folders, or of directories inside them. */
  readonly folders: readonly string[];
  /** A viewer has read-only access. An operator can also resolve conflicts, restore versions and confirm deletions. */
  readonly role: 'viewer' | 'operator';
  readonly clock: Clock;
}

/** Maximum request size, enough to restore a thousand files at once. */
const bodyBytesMax = 8_388_608;
/** `folder` is an index into the list of folders. */
const requestSchema = z.object({ folder: z.number().int().min(0), question: controlRequestSchema });

class AccessKeyError extends IsochronError {
  constructor(message: string) {
    super('KEY_DENIED', 403, message);
  }
}

/** @throws FileError if one of the folders is not replicated */
export const createFolderApiBackend = ({ role, clock, folders: paths }: FolderOptions): FolderApiBackend => {
  // `findReplicatedFolder` checks only ancestors, so append a dummy name to make it check `path` too.
  const folders = [...new Set(paths.map((path) => findReplicatedFolder(join(path, 'x')) ?? path))];
  for (const folder of folders) readReplicaConfig(folder);
  const handleRequest = async (request: IncomingMessage): Promise<unknown> => {
    const { method } = request;
    if (method === 'GET')
      return { as: role, folders: folders.map((path) => ({ name: basename(path), path, word: shellQuote(path) })) };
    if (method !== 'POST') throw new HttpMethodError('/folders', 'GET or POST');
    const body = await readBody(request, bodyBytesMax);
    const { folder, question: controlRequest } = parseValidatedJson(requestSchema, body);
    if (role === 'viewer' && !readOnlyRequests.includes(controlRequest.ask))
      throw new AccessKeyError('This URL grants read-only access.');
    if ('to' in controlRequest && isAbsolute(controlRequest.to ?? ''))
      throw new AccessKeyError(
        'The web UI restores only into the shared folder. Use isochron replicate restore --to instead.',
      );
    const path = folders[folder];
    if (path === undefined) throw new IsochronError('NOT_FOUND', 404, 'this web UI does not serve that folder');
    const reply = await callReplica(path, controlRequest, { clock });
    return controlRequest.ask === 'conflicts' ? withGitCommands(path, reply as ControlReplies['conflicts']) : reply;
  };
  return {
    handle: async (request, response) => {
      if ((request.url ?? '').split('?', 1)[0] !== '/folders') return false;
      const result = await handleRequest(request).then((reply) => jsonResponse(200, reply as object), errorResponse);
      writeResponse(request, response, result);
      return true;
    },
  };
};

/** Adds the git commands that resolve each conflict, for the user to copy. */
const withGitCommands = (folder: string, conflicts: ControlReplies['conflicts']): readonly object[] =>
  conflicts.map((conflict) => ({
    ...conflict,
    ...(conflict.git && { command: mergeCommand(folder, conflict.git) }),
    ...(conflict.reftable && { command: reftableRecoveryCommand(folder, conflict.reftable) }),
  }));

/** Converts an error to a response. An authenticated caller may see system errors, such as a missing folder. */
const errorResponse = (error: unknown): ReturnType<typeof toHttpErrorResponse> =>
  toHttpErrorResponse(error instanceof IsochronError ? error : new IsochronError('FAILED', 500, messageOf(error)));
