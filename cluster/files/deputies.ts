/**
 * Splits the system key, the cluster's root signing key, among custodians (deputies) who can act for its owner. Each
 * has one share in a file. Enough of them together can sign with the key, which then exists only in memory.
 *
 * Custodians also need NATS credentials to change the members, but with plaintext credentials any one of them could
 * administer the cluster. Their backup is therefore encrypted for the system key, which avoids managing a second secret
 * and needs only the public key to write. Trade-off: one key both signs and decrypts, which is safe for Ed25519 and
 * X25519, and during the custodians' first command one machine holds everything that an administrator has.
 *
 * `isochron deputies` writes `<name>.deputy`. The format, added after 0.1, is the JSON object `{about, cluster,
 * systemKey, madeAt, needed, share}`, where `share` is the text form of a share of the 32-byte seed. With a passphrase,
 * `locked` holds that text encrypted, in base64.
 */
import { basename } from 'node:path';
import { z } from 'zod';
import { fromBase64, fromUtf8, toBase64, utf8 } from '../../protocol/bytes.ts';
import { combineShares, shareFromText, shareToText, splitSecret } from '../../protocol/delivery/share.ts';
import { type Nkey, nkeyOf } from '../../protocol/identity/identity.ts';
import { decodeNkeySeed } from '../../protocol/nkeys.ts';
import { decryptWithPassphrase, encryptWithPassphrase } from '../../protocol/passphrase.ts';
import type { Random } from '../../runtime/world/world.ts';
import { FileError, UsageError } from '../errors.ts';
import { type ClusterConfigJson, publicKeySchema } from './configSchema.ts';
import { readValidatedJson, withFileErrors } from './read.ts';
import { jsonText } from './write.ts';

const custodianSchema = z.object({
  /** An explanation for anyone who finds the file. */
  about: z.string(),
  cluster: z.string(),
  systemKey: publicKeySchema,
  madeAt: z.iso.datetime(),
  /** The number of custodians required. */
  needed: z.int(),
  /** The share as text (docs/wire.md). With a passphrase, `locked` holds it encrypted in base64 instead. */
  share: z.string().optional(),
  locked: z.string().optional(),
});
type Custodian = z.infer<typeof custodianSchema>;

interface CustodianOptions {
  readonly config: Pick<ClusterConfigJson, 'cluster' | 'systemKey'>;
  readonly system: Nkey;
  readonly needed: number;
  /** One passphrase per custodian, or undefined for an unencrypted file. */
  readonly passphrases: readonly (string | undefined)[];
  readonly nowMs: number;
}

/**
 * Returns the file content for each custodian.
 * @throws ShareError for an impossible number of custodians
 */
export const createCustodianFiles = async (options: CustodianOptions, random: Random): Promise<readonly string[]> => {
  const { config, needed: threshold, nowMs, passphrases, system: systemKeyPair } = options;
  const randomBytes = (length: number): Uint8Array => random.bytes(length);
  const shares = await splitSecret(decodeNkeySeed(systemKeyPair.seed), passphrases.length, threshold, randomBytes);
  return shares.map((share, index) => {
    const text = shareToText(share);
    const passphrase = passphrases[index];
    const custodian: Custodian = {
      about: `A share of the system key of cluster ${config.cluster}; any ${threshold} of ${passphrases.length} can act for it: isochron membership renew --deputy FILE --deputy FILE`,
      cluster: config.cluster,
      systemKey: config.systemKey,
      madeAt: new Date(nowMs).toISOString(),
      needed: threshold,
      ...(passphrase === undefined
        ? { share: text }
        : { locked: toBase64(encryptWithPassphrase(passphrase, utf8(text), randomBytes)) }),
    };
    return jsonText(custodian);
  });
};

/**
 * Reconstructs the system key from the files of enough custodians.
 * @param askPassphrase called for each encrypted file
 * @throws UsageError for too few files, or files that do not belong together; FileError; PassphraseError
 */
export const recoverSystemKey = async (
  files: readonly string[],
  { cluster, systemKey }: CustodianOptions['config'],
  askPassphrase: (file: string) => Promise<string>,
): Promise<Nkey> => {
  const custodians = files.map((file) => ({ file, ...readValidatedJson(file, custodianSchema) }));
  const [firstCustodian] = custodians;
  for (const custodian of custodians) {
    if (custodian.systemKey !== systemKey)
      throw new FileError(
        custodian.file,
        'systemKey',
        `expected the key of cluster ${cluster}, got the key of cluster ${custodian.cluster}`,
      );
    if (custodian.madeAt !== firstCustodian?.madeAt)
      throw new UsageError(
        `${formatFileNames(custodians)}: expected files that were created together, got files from ${formatCreationTimes(custodians)}`,
      );
  }
  if (firstCustodian === undefined || new Set(files).size < firstCustodian.needed)
    throw new UsageError(`expected files from ${firstCustodian?.needed ?? 2} deputies, got ${new Set(files).size}`);
  const shares = [];
  for (const { file, locked: encryptedShare, share } of custodians) {
    let text = share ?? '';
    if (encryptedShare !== undefined) {
      const passphrase = await askPassphrase(file);
      const ciphertext = withFileErrors(file, () => fromBase64(encryptedShare, 'locked'));
      text = fromUtf8(decryptWithPassphrase(passphrase, ciphertext));
    }
    shares.push(withFileErrors(file, () => shareFromText(text)));
  }
  const secret = await combineShares(shares, (index) => basename(files[index] ?? ''));
  const key = nkeyOf(secret);
  if (key.publicKey === systemKey) return key;
  throw new UsageError(
    `${formatFileNames(custodians)}: these shares do not reconstruct the system key of cluster ${cluster}`,
  );
};

type CustodianFiles = readonly (Custodian & { readonly file: string })[];
const formatFileNames = (custodians: CustodianFiles): string => custodians.map(({ file }) => basename(file)).join(', ');
const formatCreationTimes = (custodians: CustodianFiles): string =>
  custodians.map(({ madeAt }) => madeAt.slice(0, 16).replace('T', ' ')).join(' and ');
