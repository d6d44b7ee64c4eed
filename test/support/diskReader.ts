/** Models an attacker who has every file of the validators and the shares of some holders. */
import { existsSync, readdirSync, readFileSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { decode } from 'cbor-x';
import type { ServerKeys } from '../../actors/delivery/keys.ts';
import { deliverySchema } from '../../actors/delivery/storage/schema.ts';
import { createClock } from '../../index.ts';
import { fromHex, fromUtf8 } from '../../protocol/bytes.ts';
import { createKeyAgreement } from '../../protocol/crypto.ts';
import { openCurve } from '../../protocol/delivery/curve.ts';
import type { Share } from '../../protocol/delivery/limits.ts';
import { openShare } from '../../protocol/delivery/seal.ts';
import { combineShares, readShare } from '../../protocol/delivery/share.ts';
import { copyUntilEof } from '../../storage/copyUntilEof.ts';
import { openTables } from '../../storage/sqlite/tables.ts';
import type { SqlValue } from '../../storage/store.ts';
import { temporaryDirectory } from './temporary.ts';

const listFiles = (dir: string): readonly string[] =>
  readdirSync(dir, { recursive: true, encoding: 'utf8' })
    .map((name) => join(dir, name))
    .filter((file) => statSync(file).isFile());

const attempt = <T>(work: () => T): T[] => {
  try {
    return [work()];
  } catch {
    return [];
  }
};

const isBytes = (cell: unknown): cell is Uint8Array => cell instanceof Uint8Array;

/**
 * Returns the secrets that the attacker can reconstruct.
 * @param keys The keys of any validator, which provide the code that opens the tables.
 */
export const recoverableSecrets = async (
  dir: string,
  keys: ServerKeys,
  holderShares: readonly Share[],
): Promise<readonly string[]> => {
  const files = listFiles(dir);
  const secrets = files
    .filter((file) => file.endsWith('.key'))
    .flatMap((file) => attempt(() => fromHex(fromUtf8(readFileSync(file)).trim(), 32)));
  const cells: SqlValue[] = files
    .filter((file) => file.endsWith('.entry'))
    .flatMap((file) =>
      (decode(readFileSync(file)) as [number, [string, SqlValue[]][]])[1].flatMap(([, values]) => values),
    );
  const openers: ((ciphertext: Uint8Array, deliveryId: string) => Uint8Array)[] = [];
  for (const file of files.filter((path) => path.endsWith('.sqlite'))) {
    const copy = join(temporaryDirectory(), 'copy.sqlite');
    for (const suffix of ['', '-wal'])
      if (existsSync(`${file}${suffix}`)) copyUntilEof(`${file}${suffix}`, `${copy}${suffix}`);
    const tables = openTables(copy, { clock: createClock(), schema: deliverySchema });
    const names = tables
      .rows("SELECT name FROM sqlite_schema WHERE type = 'table' AND name NOT LIKE 'sqlite_%'")
      .flat();
    for (const name of names) cells.push(...tables.rows(`SELECT * FROM ${name}`).flat());
    const opener = keys.createBackupDecryptor(tables, secrets.map(createKeyAgreement));
    if (opener !== undefined) openers.push(opener);
    tables.close();
  }
  const deliveryIds = [
    ...new Set(cells.filter((cell) => typeof cell === 'string' && /^[0-9a-f]{32}$/.test(cell))),
  ] as string[];
  const curve = openCurve();
  const context = { clientId: 'alice', backupId: '', share: 1, timestamp: 1 };
  const texts = cells
    .filter(isBytes)
    .flatMap((bytes) => [
      bytes,
      ...deliveryIds.flatMap((deliveryId) => [
        ...openers.flatMap((open) => attempt(() => open(bytes, deliveryId))),
        ...secrets.flatMap((key) => attempt(() => openShare(curve, key, bytes, { ...context, deliveryId }))),
      ]),
    ]);
  const knownShares = [...holderShares, ...texts.flatMap((bytes) => attempt(() => readShare(bytes)))];
  const byIndex = new Map(knownShares.map((share) => [`${share.backupId} ${share.index}`, share]));
  const backups = groupByBackup(byIndex);
  const results = await Promise.allSettled([...backups.values()].map((shares) => combineShares(shares)));
  return results.flatMap((result) => (result.status === 'fulfilled' ? [fromUtf8(result.value)] : [])).sort();
};

const groupByBackup = (shares: ReadonlyMap<string, Share>): ReadonlyMap<string, Share[]> => {
  const groups = new Map<string, Share[]>();
  for (const share of shares.values()) groups.set(share.backupId, [...(groups.get(share.backupId) ?? []), share]);
  return groups;
};
