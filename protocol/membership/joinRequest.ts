/**
 * Encodes and decodes join requests. A new node generates its own keys and signs their public parts, and an
 * administrator pastes the resulting line into `isochron membership add`.
 *
 * A request carries three public keys: `peer_id` verifies the node's messages, `nats_key` logs in to NATS, and
 * `kex_key` is for X25519 key exchange.
 */
import { z } from 'zod';
import { fromBase64, fromHex, fromUtf8, toBase64, toHex, utf8 } from '../bytes.ts';
import { ed25519Verify } from '../crypto.ts';
import type { Signer } from '../cryptoTypes.ts';
import { IsochronError } from '../errors.ts';
import { macText, parseMac } from '../identity/identity.ts';
import { decodeNkeyPublic } from '../nkeys.ts';
import { unwrapPastedText } from '../text.ts';
import { preAuthEncoding } from './envelope.ts';
import { type Member, snapshotSchema } from './types.ts';

const joinPrefix = 'isochron-join://';
const payloadType = 'application/vnd.isochron.join-request+json';
/** Maximum line length, enough for sixteen addresses of 256 characters. */
const lineLengthMax = 8_192;

/** A request has the same fields as a member, except for the rank, which the administrator chooses. */
const { members: memberListSchema, cluster_id } = snapshotSchema.shape;
const joinRequestSchema = memberListSchema.element
  .omit({ rank: true })
  .extend({ cluster_id, system_key: z.string().max(64) });

export interface JoinRequest {
  readonly clusterId: string;
  /** The public system key (`U…`) of the cluster that the node wants to join. */
  readonly systemKey: string;
  /** The new member. For a validator, the administrator adds a rank. */
  readonly member: Omit<Member, 'rank'>;
}

/** The join request is incomplete, damaged or not signed by its own member key. */
class JoinRequestError extends IsochronError {
  constructor(field: string, message: string, cause?: unknown) {
    super('JOIN_REQUEST_INVALID', 400, `${field}: ${message}`, { cause, details: { field } });
  }
}

/**
 * Encodes a request as `isochron-join://…`.
 * @param signer the new node's member key
 */
export const encodeJoinRequest = ({ clusterId, systemKey, member }: JoinRequest, signer: Signer): string => {
  const fields: z.infer<typeof joinRequestSchema> = {
    cluster_id: clusterId,
    system_key: systemKey,
    name: member.name,
    role: member.role,
    peer_id: member.peerId,
    nats_key: member.natsKey,
    kex_key: toHex(member.kexKey),
    mac: macText(member.mac),
    addresses: [...member.addresses],
  };
  const payload = utf8(JSON.stringify(fields));
  return `${joinPrefix}${toBase64(payload)}.${toBase64(signer.sign(preAuthEncoding(payloadType, payload)))}`;
};

/** Checks whether the text looks like a join request. `decodeJoinRequest` validates it. */
export const isJoinRequest = (text: string): boolean => unwrapPastedText(text).includes(joinPrefix);

/** Matches a join request. The signature has a fixed length of 64 bytes, so any text that follows it is ignored. */
const linePattern = new RegExp(`${joinPrefix}([\\w+/=]*)(?:\\.([\\w+/]{0,86}))?`);

/**
 * Parses a pasted join request and verifies its signature. Line breaks, email quote marks and surrounding text are
 * ignored.
 * @throws JoinRequestError that identifies the invalid field
 */
export const decodeJoinRequest = (text: string): JoinRequest => {
  const [, payloadText = '', signatureText = ''] = linePattern.exec(unwrapPastedText(text)) ?? [];
  if (payloadText === '' || payloadText.length > lineLengthMax)
    throw new JoinRequestError('join request', `expected ${joinPrefix}…, as printed by isochron join`);
  const payload = decodePart(payloadText);
  const signature = decodePart(`${signatureText}==`);
  const fields = parseFields(payload);
  const member = withJoinErrors(() => parseMember(fields));
  if (!ed25519Verify(member.peerKey, preAuthEncoding(payloadType, payload), signature))
    throw new JoinRequestError('join request', 'its signature does not match: copy the whole line again');
  return { clusterId: fields.cluster_id, systemKey: fields.system_key, member };
};

const decodePart = (text: string): Uint8Array => {
  try {
    return fromBase64(text);
  } catch (cause) {
    throw incompleteError(cause);
  }
};

const incompleteError = (cause?: unknown): JoinRequestError =>
  new JoinRequestError('join request', 'incomplete or damaged: copy the whole line again', cause);

const parseFields = (payload: Uint8Array): z.infer<typeof joinRequestSchema> => {
  let json: unknown;
  try {
    json = JSON.parse(fromUtf8(payload));
  } catch (cause) {
    throw incompleteError(cause);
  }
  const parsed = joinRequestSchema.safeParse(json);
  if (parsed.success) return parsed.data;
  const issue = parsed.error.issues[0];
  throw new JoinRequestError(issue?.path.join('.') || 'join request', issue?.message ?? 'invalid', parsed.error);
};

const parseMember = (fields: z.infer<typeof joinRequestSchema>): JoinRequest['member'] => {
  decodeNkeyPublic(fields.nats_key, 'nats_key');
  decodeNkeyPublic(fields.system_key, 'system_key');
  return {
    name: fields.name,
    role: fields.role,
    peerId: fields.peer_id,
    peerKey: decodeNkeyPublic(fields.peer_id, 'peer_id'),
    natsKey: fields.nats_key,
    kexKey: fromHex(fields.kex_key, 32, 'kex_key'),
    mac: parseMac(fields.mac),
    addresses: fields.addresses,
  };
};

const withJoinErrors = <T>(read: () => T): T => {
  try {
    return read();
  } catch (cause) {
    if (!(cause instanceof IsochronError)) throw cause;
    const { field } = cause.details;
    throw new JoinRequestError(typeof field === 'string' ? field : 'join request', cause.message, cause);
  }
};
