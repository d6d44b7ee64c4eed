/** Requests device keys in a simulated cluster as the client library does. */
import { fromHex } from '../protocol/bytes.ts';
import { createKeyAgreement } from '../protocol/crypto.ts';
import { type OpenedKeyReply, requestKeys } from '../protocol/identity/keyTransport.ts';
import type { DeriveRequest, KeyMaterialReply } from '../protocol/identity/verbs.ts';
import type { NodeMaterial } from '../protocol/material.ts';
import type { Random } from '../runtime/world/world.ts';
import type { SimulatedCluster } from './cluster.ts';

/** Sends `keys.derive` with the credentials of `requester`, and opens the reply. */
export const deriveKeysAs = (
  cluster: SimulatedCluster,
  requester: NodeMaterial,
  to: string,
  request: DeriveRequest,
  random: Pick<Random, 'bytes'>,
): Promise<OpenedKeyReply> =>
  requestKeys(
    {
      random: (length) => random.bytes(length),
      linkSecretWith: (sealerKey) => createKeyAgreement(fromHex(requester.kex.secret)).agree(fromHex(sealerKey)),
    },
    request,
    (sent) => cluster.ask(to, 'keys.derive', sent, requester.name) as Promise<KeyMaterialReply>,
  );
