/**
 * Chooses the process to which a command sends its request for keyed actors or a job pool. An ID may omit the process,
 * as in `order`, because the processes of one application share these actors. Other applications may use the same name
 * for different actors.
 */
import type { TreeNode } from '../protocol/supervisor/verbs.ts';
import { type ActorAddress, type Connection, findActors, parseActorAddress, resolveAddress } from './actorRouting.ts';
import { UsageError } from './errors.ts';

interface Resolution {
  readonly address: ActorAddress;
  /** Why the ID may refer to other actors than those at `address`. */
  readonly ambiguity: string | undefined;
}

/**
 * Resolves an ID, and warns if it is ambiguous. Scripts rely on getting the application of the first process.
 * @throws UnknownIdError
 */
export const resolveKeyedAddress = async (
  connection: Connection,
  text: string,
  output: { warn(text: string): void },
): Promise<ActorAddress> => {
  const { address, ambiguity } = await resolve(connection, text);
  if (ambiguity !== undefined) output.warn(`using ${address.id}, but ${ambiguity}`);
  return address;
};

/**
 * Resolves an ID for a command that deletes data, which must never guess the application.
 * @throws UnknownIdError; UsageError if the ID is ambiguous
 */
export const resolveUnambiguousKeyedAddress = async (connection: Connection, text: string): Promise<ActorAddress> => {
  const { address, ambiguity } = await resolve(connection, text);
  if (ambiguity !== undefined) throw new UsageError(ambiguity);
  return address;
};

const resolve = async (connection: Connection, text: string): Promise<Resolution> => {
  const hasProcess = text.includes('/') || connection.nodes.some(({ name }) => name === text);
  const resolution = hasProcess
    ? { address: await resolveAddress(connection, text), ambiguity: undefined }
    : await chooseProcess(connection, text);
  // A repeated name can also hide an application from the lookup, which sees only the first reply to each request.
  const duplicateName = connection.duplicateNames?.find((name) => !hasProcess || name === resolution.address.to);
  if (duplicateName === undefined) return resolution;
  const ambiguity = `several processes are named '${duplicateName}', and each receives the requests to that name; give them different names in createSystem`;
  return { ...resolution, ambiguity };
};

const chooseProcess = async ({ isApplication, ...connection }: Connection, name: string): Promise<Resolution> => {
  const { actors, silentNames } = await findActors(connection, name);
  const [first] = actors;
  // The storage is unknown before the first start. A cluster's nodes are one application.
  const sharesActorsWithFirst = ({ id, storageId }: TreeNode): boolean =>
    storageId === undefined || first.storageId === undefined
      ? !isApplication || id === first.id
      : storageId === first.storageId;
  const replicas = actors.filter(sharesActorsWithFirst);
  const address = parseActorAddress((replicas.find(({ status }) => status === 'running') ?? first).id);
  const advice = `specify one of ${actors.map(({ id }) => id).join(', ')}`;
  if (replicas.length < actors.length) {
    const verb = actors.every(({ storageId }) => storageId !== undefined) ? 'exists' : 'may exist';
    return { address, ambiguity: `'${name}' ${verb} in several applications; ${advice}` };
  }
  const ambiguity =
    isApplication && silentNames.length > 0
      ? `'${name}' may also exist in ${silentNames.join(', ')}, which did not respond; ${advice}`
      : undefined;
  return { address, ambiguity };
};
