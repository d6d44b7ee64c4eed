/**
 * Verifies and reads holder sets (`circle` on the wire). When a secret (backup) is reshared, that is, split again for
 * new holders, its holder set is the administrator-signed list of their names and keys. Each holder also verifies the
 * signature.
 */
import { fromBase64 } from '../../protocol/bytes.ts';
import { equalBytes, sha256 } from '../../protocol/crypto.ts';
import { DeliveryError } from '../../protocol/delivery/limits.ts';
import type { ResharableSecret } from '../../protocol/delivery/reshare.ts';
import { type SignedHolderSet, type VerifiedDocument, verifyDocument } from '../../protocol/delivery/signed.ts';
import type { Tables } from '../../storage/store.ts';
import type { ServerContext } from './serverContext.ts';

/** The operator's resharing request, and the backup that it refers to. */
interface ReshareRequest {
  readonly backupId: string;
  readonly threshold: number;
  /** The names of the new holders. */
  readonly to: readonly string[];
  readonly secret: ResharableSecret;
  /** The resharing that is already in progress, if any. */
  readonly activeReshare: { readonly reshareId: string; readonly nextId: string | null } | undefined;
}

/** Verifies a signed holder set. A signature from before an administrator handover is rejected. */
export const verifyHolderSet = (
  { approvals, world }: Pick<ServerContext, 'approvals' | 'world'>,
  holderSet: unknown,
): VerifiedDocument<SignedHolderSet> => {
  const verifiedSet = verifyDocument('circle', holderSet, {
    cluster: world.identity.cluster,
    systemKey: world.config.systemKey,
  });
  if (verifiedSet.admin !== undefined && (verifiedSet.admin.generation ?? 0) >= approvals.generation)
    return verifiedSet;
  throw new DeliveryError('APPROVAL_NEEDED', 'the current administrator must sign the list of new holders');
};

/**
 * Checks that a signed holder set matches the request and the registered keys. The holders make the same checks, so a
 * mismatch would stall the resharing.
 */
export const checkHolderSet = (
  { records }: ServerContext,
  holderSet: SignedHolderSet,
  request: ReshareRequest,
): void => {
  const { backupId, secret, activeReshare, threshold, to: newHolders } = request;
  const matchesRequest =
    holderSet.backup_id === backupId &&
    holderSet.threshold === threshold &&
    (activeReshare === undefined ||
      (activeReshare.nextId === null && activeReshare.reshareId === holderSet.reshare_id)) &&
    equalBytes(fromBase64(holderSet.points), secret.points) &&
    equalBytes(fromBase64(holderSet.sealed), sha256(secret.sealed)) &&
    holderSet.to.map(({ client_id }) => client_id).join(' ') === newHolders.join(' ');
  if (!matchesRequest)
    throw new DeliveryError('WRONG_STATE', 'the resharing has changed since it was signed; try again');
  const mismatchedHolder = holderSet.to.find(
    ({ client_id, public_key }) =>
      !equalBytes(records.findClient(client_id)?.publicKey ?? new Uint8Array(), fromBase64(public_key)),
  );
  if (mismatchedHolder !== undefined)
    throw new DeliveryError(
      'KEY_MISMATCH',
      `'${mismatchedHolder.client_id}' is registered with another key: try again`,
    );
};

/** Returns a signed holder set as JSON, by the ID of its resharing or of the backup that resulted (`next_id`). */
export const readHolderSet = (tables: Tables, column: 'reshare_id' | 'next_id', id: string): string | undefined => {
  const sqlByColumn = {
    reshare_id: 'SELECT envelope FROM circle WHERE reshare_id = ?',
    next_id: 'SELECT envelope FROM circle WHERE next_id = ?',
  };
  const row = tables.row(sqlByColumn[column], id);
  return row && String(row[0]);
};
