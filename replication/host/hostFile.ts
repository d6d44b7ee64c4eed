/**
 * The data directory of `isochron replicate serve`. Copying it to another machine moves the server.
 *
 * Storage format: `folders.json`, which follows the schema below, next to `tls/`, `nats.conf` and nats-server's
 * `jetstream/`.
 */
import { existsSync, mkdirSync } from 'node:fs';
import { join } from 'node:path';
import { z } from 'zod';
import type { ServerTls } from '../../bus/nats/serverConfig.ts';
import { readText, readValidatedJson } from '../../cluster/files/read.ts';
import { createAuthority, extractCompressedPublicKey } from '../../cluster/files/servers/certificates.ts';
import { jsonText, readableFile, secretFile, writeFileAtomic, writeFilesAtomic } from '../../cluster/files/write.ts';
import { generateNkey } from '../../protocol/identity/identity.ts';
import type { Random } from '../../runtime/world/world.ts';
import { replicaNamePattern } from '../messages/change.ts';
import { caName, certificateHostName, invitationSchema } from '../messages/hosting.ts';

const nameSchema = z.string().regex(replicaNamePattern);

const memberSchema = z.object({
  /** The replica's public nkey. */
  key: z.string(),
  /** The member's access level. */
  may: invitationSchema.shape.may,
  sinceMs: z.number(),
  /**
   * Removed members stay listed so that their names are never reused, because their past changes are signed with their
   * keys.
   */
  isRemoved: z.boolean().optional(),
});
const shareSchema = z.object({
  /** The members, by replica name. */
  people: z.record(nameSchema, memberSchema),
  /** `usedBy` is the public key of the replica that redeemed the invitation, which makes joining idempotent. */
  invitations: z.array(invitationSchema.extend({ usedBy: z.string().optional() })),
  /**
   * The secret of the first invitation in hex, so that it can be printed again until it expires. It is not stored for
   * an encrypted sync group.
   */
  secret: z.string().optional(),
  isEncrypted: z.boolean().optional(),
});
export type HostedSyncGroup = z.infer<typeof shareSchema>;

const hostSchema = z.object({
  port: z.number(),
  /** Host names and addresses from `--address`. If empty, this machine's addresses are used. */
  addresses: z.array(z.string()),
  /** The storage limit set with `--room`, if any. */
  roomMb: z.number().optional(),
  /** The nkey seed with which the host process authenticates. */
  login: z.string(),
  /** The sync groups on this server, by name. */
  shares: z.record(nameSchema, shareSchema),
});
export type HostFile = z.infer<typeof hostSchema>;

export const hostFilePath = (dir: string): string => join(dir, 'folders.json');
export const isHostDirectory = (dir: string): boolean => existsSync(hostFilePath(dir));

/** @throws FileError */
export const readHostFile = (dir: string): HostFile => readValidatedJson(hostFilePath(dir), hostSchema);
export const writeHostFile = (dir: string, host: HostFile): void =>
  writeFileAtomic(secretFile(hostFilePath(dir), jsonText(host)));

// ── TLS certificates

const ownerOnlyMode = 0o700;
const tlsFile = (dir: string, file: string): string => join(dir, 'tls', file);

/** Creates the directory for a new server, with certificates that never need renewal. */
export const createHostDirectory = (dir: string, settings: Pick<HostFile, 'port'>, random: Random): HostFile => {
  const { seed } = generateNkey((length) => random.bytes(length));
  const host: HostFile = { ...settings, addresses: [], login: seed, shares: {} };
  const ca = createAuthority(caName);
  const { cert, key } = ca.issue(certificateHostName);
  mkdirSync(dir, { recursive: true, mode: ownerOnlyMode });
  writeFilesAtomic(dir, [
    readableFile(tlsFile(dir, 'ca.pem'), ca.cert),
    secretFile(tlsFile(dir, 'ca-key.pem'), ca.key),
    readableFile(tlsFile(dir, 'cert.pem'), cert),
    secretFile(tlsFile(dir, 'key.pem'), key),
    secretFile(hostFilePath(dir), jsonText(host)),
  ]);
  return host;
};

export const hostTlsFiles = (dir: string): ServerTls => ({
  certFile: tlsFile(dir, 'cert.pem'),
  keyFile: tlsFile(dir, 'key.pem'),
});

/** Returns the CA's public key, which clients pin to identify this server at any address. */
export const readCaPublicKey = (dir: string): Uint8Array =>
  extractCompressedPublicKey(readText(tlsFile(dir, 'ca.pem')));
