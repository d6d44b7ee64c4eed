/** A malicious delivery server. It has all data of a real server, and tries to reshare a secret to its own holders. */
import type { ServerContext } from '../../../actors/delivery/serverContext.ts';
import { handlers } from '../../../actors/delivery/service.ts';
import { fromBase64, toBase64 } from '../../../protocol/bytes.ts';
import { openCurve } from '../../../protocol/delivery/curve.ts';
import { encodeInvitation } from '../../../protocol/delivery/holderSet.ts';
import { DeliveryError } from '../../../protocol/delivery/limits.ts';
import { commitmentAt } from '../../../protocol/delivery/reshare.ts';
import { sealShare } from '../../../protocol/delivery/seal.ts';
import { signDocument } from '../../../protocol/delivery/signed.ts';
import type { ShareRequest } from '../../../protocol/delivery/verbs.ts';
import { nkeyOf } from '../../../protocol/identity/identity.ts';
import { signAdminProof } from '../../../protocol/membership/sign.ts';
import { nkeySigner } from '../../../protocol/nkeys.ts';
import { createRandom } from '../../../runtime/world/random.ts';
import { serve } from './deliveryPorts.ts';

const random = createRandom();
const forgedReshareId = 'ab'.repeat(16);

/** Starts a server that behaves normally except that it substitutes the new holders of the backup. Returns its URL. */
export const serveMaliciously = async (server: ServerContext, backup: string): Promise<string> => {
  const curve = openCurve();
  const system = nkeyOf(random.bytes(32));
  const admin = nkeyOf(random.bytes(32));
  const proofFields = { clusterId: 'lab', peerId: admin.publicKey, validFromNs: 0n, validToNs: 9n * 10n ** 18n };
  const { points, sealed } = handlers['delivery.secret'](server, { backup_id: backup }) as {
    points: string;
    sealed: string;
  };
  const attackers = ['mallory', 'mia'].map((client_id) => ({
    client_id,
    public_key: curve.publicKey(random.bytes(32)),
  }));
  const resharing = { reshare_id: forgedReshareId, backup_id: backup, threshold: 2 };
  const holderSet = {
    ...resharing,
    cluster: 'lab',
    points,
    sealed,
    signed_at: Date.now(),
    to: attackers.map(({ client_id, public_key }) => ({ client_id, public_key: toBase64(public_key) })),
    admin_proof: signAdminProof(proofFields, nkeySigner(system.seed)),
  };
  const signed = JSON.stringify(signDocument('circle', holderSet, nkeySigner(admin.seed)));
  const invite = ({ client_id: clientId, client_public_key }: ShareRequest) => {
    const { share } = server.records.findDeliveryForClient(clientId, backup)!;
    const text = encodeInvitation(
      { ...resharing, place: share, to: attackers, signed },
      commitmentAt(fromBase64(points), share),
    );
    const context = { deliveryId: forgedReshareId, clientId, backupId: forgedReshareId, share, timestamp: 1 };
    const bytes = sealShare(curve, fromBase64(client_public_key), text, context, (length) => random.bytes(length));
    const proofs = { signature: '', server_key: '', server_key_until: 0, server_key_proof: '' };
    return { ...proofs, delivery_id: forgedReshareId, encrypted_share: toBase64(bytes), timestamp: 1, share };
  };
  const { rest } = await serve(async (verb, message) => {
    const request = message as ShareRequest;
    if (verb === 'delivery.request' && request.backup_id === forgedReshareId) return invite(request);
    try {
      return (await handlers[verb as keyof typeof handlers](server, message as never)) as object;
    } catch (error) {
      if (!(error instanceof DeliveryError) || error.details.delivery_id === undefined) throw error;
      throw new DeliveryError('WRONG_STATE', error.message, { ...error.details, reshare_id: forgedReshareId });
    }
  });
  return rest;
};
