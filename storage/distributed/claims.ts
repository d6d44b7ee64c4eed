/** Records where each namespace finds the data that its service stored before it had a namespace (`namespaces.ts`). */
import { z } from 'zod';
import { fromUtf8, utf8 } from '../../protocol/bytes.ts';
import { undefinedIfMissing } from '../broker.ts';
import type { Bucket } from './bucket.ts';

/** Says that the definition `name` of `namespace` has its data in the namespace `storedIn`. */
const claimSchema = z.object({ namespace: z.string(), kind: z.string(), name: z.string(), storedIn: z.string() });
export type Claim = z.infer<typeof claimSchema>;

const claimsKey = 'services.claims';

export const decodeClaims = (data: Uint8Array | undefined): readonly Claim[] =>
  data?.length ? z.array(claimSchema).parse(JSON.parse(fromUtf8(data))) : [];
export const encodeClaims = (claims: readonly Claim[]): Uint8Array =>
  claims.length === 0 ? new Uint8Array() : utf8(JSON.stringify(claims));

export const isSameDefinition = (a: Pick<Claim, 'kind' | 'name'>, b: Pick<Claim, 'kind' | 'name'>): boolean =>
  a.kind === b.kind && a.name === b.name;

/** Returns the stored claims. `add` keeps those that exist, and fails with `conflict` if any were added meanwhile. */
export const readClaims = async (bucket: Bucket) => {
  const entry = await bucket.get(claimsKey).catch(undefinedIfMissing);
  const claims = decodeClaims(entry?.value);
  const add = async (wanted: readonly Claim[]): Promise<void> => {
    const added = wanted.filter((a) => !claims.some((b) => a.namespace === b.namespace && isSameDefinition(a, b)));
    if (added.length > 0) await bucket.put(claimsKey, encodeClaims([...claims, ...added]), entry?.revision ?? 0);
  };
  return { claims, add };
};
