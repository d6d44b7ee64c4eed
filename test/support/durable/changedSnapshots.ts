/**
 * Mutates one field of valid membership snapshots. Every second one is signed again, by a stranger or a former
 * administrator.
 */
import { fromBase64, fromUtf8, toBase64, utf8 } from '../../../protocol/bytes.ts';
import { type Envelope, signEnvelope } from '../../../protocol/membership/envelope.ts';
import { membershipPayloadType } from '../../../protocol/membership/types.ts';
import { encodeNkeyPublic } from '../../../protocol/nkeys.ts';
import { createSeededRandom, type SeededRandom } from '../../../runtime/world/random.ts';
import { holder, laterProof, successor } from '../cluster/heldMembership.ts';
import { admin, envelopeOf, nowMs, refusal, stranger, verify } from '../cluster/membership.ts';

type Json = Record<string, unknown>;

/** Returns another value for a field, usually of the same type. */
const changedValue = (value: unknown, random: SeededRandom): unknown => {
  const choice = Math.floor(random.fraction() * 6);
  if (choice === 0) return null;
  if (typeof value === 'number') return value + choice;
  if (typeof value === 'string') {
    const index = Math.floor(random.fraction() * value.length);
    return `${value.slice(0, index)}${choice}${value.slice(index + 1)}`;
  }
  if (Array.isArray(value)) return choice < 4 ? value.slice(1) : [...value, value[0]];
  return choice < 4 ? {} : `${choice}`;
};

/** Changes one field of the snapshot or of one of its members. */
const mutateField = (json: Json, random: SeededRandom): void => {
  const members = json.members as readonly Json[];
  const member = members[Math.floor(random.fraction() * members.length)];
  const target = random.fraction() < 0.5 || member === undefined ? json : member;
  const names = Object.keys(target);
  const name = names[Math.floor(random.fraction() * names.length)] ?? '';
  const before = JSON.stringify(target[name]);
  target[name] = changedValue(target[name], random);
  if (JSON.stringify(target[name]) === before) target[name] = undefined;
};

const mutateEnvelope = (valid: Envelope, random: SeededRandom, isSigned: boolean): Envelope => {
  const json = JSON.parse(fromUtf8(fromBase64(valid.payload))) as Json;
  mutateField(json, random);
  const payload = utf8(JSON.stringify(json));
  if (!isSigned) return { ...valid, payload: toBase64(payload) };
  return signEnvelope(membershipPayloadType, payload, random.fraction() < 0.5 ? stranger : admin);
};

/**
 * Offers mutated snapshots to a node whose administrators have changed.
 * @returns the number of rejections by error code
 */
export const offerMutatedSnapshots = (count: number, seed: number): Readonly<Record<string, number>> => {
  const random = createSeededRandom(seed);
  const old = verify(envelopeOf());
  const node = holder(successor(old, {}, { adminProof: laterProof(), atMs: nowMs + 1_000 }));
  const revoked = [encodeNkeyPublic(random.bytes(32))];
  const valid = successor(old, { revoked }, { atMs: nowMs + 2_000 });
  const { hash } = node.present();
  const rejectionCounts: Record<string, number> = {};
  for (let index = 0; index < count; index++) {
    const { code } = refusal(() =>
      node.take(mutateEnvelope(valid, random, index % 2 === 1), index % 4 < 2 ? 'admin' : 'member'),
    );
    rejectionCounts[code] = (rejectionCounts[code] ?? 0) + 1;
  }
  if (node.present().hash !== hash) throw new Error('the membership has changed');
  return rejectionCounts;
};
