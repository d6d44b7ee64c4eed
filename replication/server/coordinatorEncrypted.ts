/**
 * Adds end-to-end encryption to a `Coordinator`, the client for a sync group's storage on the server. It encrypts
 * messages, key-value entries, blobs (file contents) and blob names with the group's key. The server sees only replica
 * names, sizes and times. A `share` is the sync group, a `region` is a replica's name, and a sealer wraps one key.
 */

import { fromBase64, fromUtf8, toBase64, toHex, utf8 } from '../../protocol/bytes.ts';
import { releasePieceBuffer } from '../messages/content.ts';
import { ReplicationError } from '../messages/errors.ts';
import { invitationLifetimeMs } from '../messages/hosting.ts';
import { parseReplicaState, stateKeyPrefix } from '../messages/regionState.ts';
import { type Sealer, tryDecrypt } from '../messages/seal.ts';
import type {
  Announcement,
  AnnouncementKind,
  Coordinator,
  CoordinatorEvent,
  ShareEntry,
  StoredMessage,
  StreamState,
} from './coordinator.ts';
import type { Decrypted, Sealed, ShareKeyring } from './keyring.ts';
import type { BlobTransfer } from './partialTransfers.ts';
import type { PeerSource, PeerTransferStatus } from './peerProtocol.ts';

/**
 * The key of the first entry that every replica reads. In an encrypted sync group its value starts with a plain-text
 * notice, so that even version 0.2, which cannot decrypt it, prints a useful error.
 */
const strategyEntryKey = 'strategy';
const encryptedNotice =
  "(this share is encrypted; a newer isochron joins it with a line from 'isochron replicate invite') ";
/** The entry that distributes a rotated key, sealed separately for each replica. */
const keyRotationEntryKey = 'keys';
/** Prefix of the entries in which replicas register their public keys. */
export const registrationPrefix = 'region.';
/** Prefix of encrypted entries. It stops a replica that tries to join without the key from overwriting them. */
const encryptedPrefix = 'encrypted.';
/**
 * Prefix of invitation entries. They bypass this class's encryption, because the invitee does not have the sync group
 * key yet.
 */
export const invitationPrefix = 'invitation.';

/**
 * Deletes expired invitations.
 * @param nowMs the current time on the server's clock
 */
export const removeOldInvitations = async (coordinator: Coordinator, nowMs: number): Promise<void> => {
  for (const key of await coordinator.listEntryKeys(invitationPrefix)) {
    const entry = await coordinator.getEntry(key);
    if (entry !== undefined && entry.storedMs < nowMs - invitationLifetimeMs)
      await coordinator.removeEntry(key, entry.revision);
  }
};

const joinHint = "join it with an invitation: run 'isochron replicate invite' in a folder that already replicates it";

/** @throws ReplicationError `KEY_DIFFERS` if the strategy entry shows that the sync group is encrypted */
export const checkNotEncrypted = (share: string, strategy: string): void => {
  if (strategy.startsWith(encryptedNotice))
    throw new ReplicationError(
      'KEY_DIFFERS',
      `'${share}' is encrypted, and this folder does not have its key: ${joinHint}`,
    );
};

class EncryptedCoordinator implements Coordinator {
  readonly askHost: Coordinator['askHost'];
  readonly #inner: Coordinator;
  readonly #keyring: ShareKeyring;
  readonly #share: string;
  /** Revision of the `keys` entry that the keyring last loaded. */
  #keysRevision = 0;

  constructor(inner: Coordinator, keyring: ShareKeyring, share: string) {
    this.askHost = inner.askHost;
    this.#inner = inner;
    this.#keyring = keyring;
    this.#share = share;
  }

  get maxPayload(): number | undefined {
    return this.#inner.maxPayload;
  }

  async open(): Promise<StreamState> {
    const state = await this.#inner.open();
    await this.#refreshKeys();
    return state;
  }

  // ── Key rotation

  async #refreshKeys(): Promise<void> {
    const entry = await this.#inner.getEntry(keyRotationEntryKey);
    await this.#keyring.applyRotation(entry?.text, (region) => this.#readRegistration(region));
    this.#keysRevision = entry?.revision ?? 0;
  }

  #readRegistration(region: string): Promise<Sealed | undefined> {
    return this.#readSealed(registrationPrefix + region);
  }

  async #readSealed(key: string): Promise<Sealed | undefined> {
    const entry = await this.#inner.getEntry(toStoredKey(key));
    return entry && parseSealedEntry(key, entry.text);
  }

  /** Stores the rotation again if the server has lost it, because replicas that missed it need the current key. */
  async #restoreLostRotation(): Promise<void> {
    // Another replica may have stored it in the meantime.
    const recipients = await this.keyRecipients();
    const expectedRevision = this.#keysRevision;
    const members = await this.provenMembers(recipients);
    const { id: stream, last: sequence } = await this.#inner.state();
    const text = this.#keyring.reissueLostRotation(members, { sequence, stream });
    if (text === undefined) return;
    await this.#inner.setEntry(keyRotationEntryKey, text, expectedRevision);
    await this.#refreshKeys();
  }

  async fetchKeys(): Promise<readonly string[]> {
    await this.#refreshKeys();
    return this.#keyring.keys;
  }

  isRotationLost(): boolean {
    return this.#keyring.isRotationLost;
  }

  retroactiveRemovalId(): string | undefined {
    return this.#keyring.retroactiveRemovalId;
  }

  async members(): Promise<ReadonlyMap<string, string>> {
    await this.#refreshKeys();
    return this.#registeredMembers();
  }

  async provenMembers(names: readonly string[]): Promise<ReadonlyMap<string, string>> {
    await this.#refreshKeys();
    const publicKeys = new Map<string, string>();
    for (const region of names) {
      const registration = this.#decrypt(await this.#readRegistration(region));
      const state = this.#decrypt(await this.#readSealed(stateKeyPrefix + region));
      const claims = [
        registration && { ...registration, publicKey: fromUtf8(registration.plaintext) },
        state && { ...state, publicKey: parseReplicaState(fromUtf8(state.plaintext))?.publicKey },
      ].filter((claim) => claim !== undefined);
      const publicKey = this.#keyring.provenPublicKeyOf(region, claims);
      if (publicKey !== undefined) publicKeys.set(region, publicKey);
    }
    return publicKeys;
  }

  async keyRecipients(): Promise<readonly string[]> {
    await this.#refreshKeys();
    return this.#keyring.recipients;
  }

  mayBeRemoved(): boolean {
    return this.#keyring.mayBeRemoved;
  }

  async #registeredMembers(): Promise<ReadonlyMap<string, string>> {
    const publicKeys = new Map<string, string>();
    for (const key of await this.listEntryKeys(registrationPrefix)) {
      const region = key.slice(registrationPrefix.length);
      const registration = this.#decrypt(await this.#readRegistration(region));
      if (registration && this.#keyring.isMember(region, registration.usesCurrentKey))
        publicKeys.set(region, this.#keyring.publicKeyOf(region, registration));
    }
    return publicKeys;
  }

  /**
   * Rotates the key with compare-and-set on the last loaded revision. Otherwise a member that is being removed
   * concurrently could receive the new key.
   */
  async rotateKey(members: ReadonlyMap<string, string>): Promise<boolean> {
    const expectedRevision = this.#keysRevision;
    const previousMembers = await this.#registeredMembers();
    const { id: stream, last: sequence } = await this.#inner.state();
    const text = this.#keyring.createRotation(members, previousMembers, { sequence, stream });
    // A write can fail although it was stored, so the outcome is determined by reading the entry back.
    let failure: unknown;
    await this.#inner.setEntry(keyRotationEntryKey, text, expectedRevision).catch((error: unknown) => {
      failure = error;
    });
    const storedEntry = await this.#inner.getEntry(keyRotationEntryKey);
    if (storedEntry?.text !== text && (storedEntry?.revision ?? 0) === expectedRevision) throw failure;
    await this.#refreshKeys();
    return storedEntry?.text === text;
  }

  #decrypt(sealed: Sealed | undefined): Decrypted | undefined {
    return sealed && this.#keyring.open(sealed.purpose, sealed.ciphertext);
  }

  state(): Promise<StreamState> {
    return this.#inner.state();
  }

  close(): Promise<void> {
    return this.#inner.close();
  }

  // ── Messages ──────────────────────────────────────────────────────────────

  async read(from: number, to: number): Promise<readonly StoredMessage[]> {
    const messages = await this.#inner.read(from, to);
    const decrypt = ({ data, region }: StoredMessage) => this.#keyring.open(`messages ${region}`, data);
    // A message that cannot be decrypted may use a newly rotated key, so reload the keys.
    if (messages.some((message) => decrypt(message) === undefined)) await this.#refreshKeys();
    let stream: string | undefined;
    const predatesRemoval = async ({ region, sequence }: StoredMessage): Promise<boolean> => {
      stream ??= (await this.#inner.state()).id;
      return this.#keyring.predatesRemoval(region, { sequence, stream });
    };
    const decryptedMessages: StoredMessage[] = [];
    for (const message of messages) {
      const decrypted = decrypt(message);
      const isFromMember =
        decrypted &&
        (this.#keyring.isMember(message.region, decrypted.usesCurrentKey) || (await predatesRemoval(message)));
      // Replace an unauthenticated message with an empty one, which then fails the signature check like any other
      // forgery.
      const data = isFromMember ? decrypted.plaintext : new Uint8Array();
      decryptedMessages.push({ ...message, data, isFromFormerMember: isFromMember === false });
    }
    return decryptedMessages;
  }

  async readAfterRemoval(region: string, from: number, to: number): Promise<readonly StoredMessage[]> {
    const { id: stream } = await this.#inner.state();
    return (await this.#inner.read(from, to)).flatMap((message) => {
      if (message.region !== region || this.#keyring.predatesRemoval(region, { ...message, stream })) return [];
      const decrypted = this.#keyring.open(`messages ${region}`, message.data);
      return decrypted === undefined ? [] : [{ ...message, data: decrypted.plaintext }];
    });
  }

  async publish(region: string, id: string, data: Uint8Array): Promise<number> {
    // This is not done in `open`, because read-only replicas may not write the entry.
    if (this.#keyring.isRotationLost) await this.#restoreLostRotation();
    const { currentSealer } = this.#keyring;
    const messageId = toHex(currentSealer.fingerprint('ids of messages', utf8(id)));
    return this.#inner.publish(region, messageId, currentSealer.seal(`messages ${region}`, data));
  }

  deleteMessages(sequences: readonly number[]): Promise<void> {
    return this.#inner.deleteMessages(sequences);
  }

  async announce(region: string, data: Uint8Array, kind?: AnnouncementKind): Promise<void> {
    await this.#inner.announce?.(region, this.#keyring.currentSealer.seal(`announcements ${region}`, data), kind);
  }

  serveToPeers(region: string, peerSource: PeerSource): () => void {
    const encryptingSource: PeerSource = {
      readBlob: (name) => {
        const sealer = this.#keyring.sealers.find((candidate) => candidate.decryptName(name) !== undefined);
        const hash = sealer?.decryptName(name);
        const content = hash === undefined ? undefined : peerSource.readBlob(hash);
        if (sealer === undefined || hash === undefined || content === undefined) return undefined;
        const ciphertext = sealer.sealContent(hash, content);
        releasePieceBuffer(content);
        return ciphertext;
      },
      onStatus: (peer, name, outcome) => peerSource.onStatus(peer, this.#decryptName(name) ?? '', outcome),
    };
    return this.#inner.serveToPeers?.(region, encryptingSource) ?? (() => undefined);
  }

  async fetchFromPeer(from: string, hash: string, deltaBase?: Uint8Array): Promise<Uint8Array | undefined> {
    const { currentSealer } = this.#keyring;
    const ciphertext = await this.#inner.fetchFromPeer?.(
      from,
      currentSealer.encryptName(hash),
      sealedDeltaBase(currentSealer, hash, deltaBase),
    );
    return decryptContent(currentSealer, hash, ciphertext);
  }

  async reportToPeer(from: string, region: string, hash: string, outcome: PeerTransferStatus): Promise<void> {
    await this.#inner.reportToPeer?.(from, region, this.#keyring.currentSealer.encryptName(hash), outcome);
  }

  watch(
    listener: (event: CoordinatorEvent) => void,
    onAnnouncement?: (announcement: Announcement) => void,
  ): () => void {
    return this.#inner.watch(listener, ({ data: ciphertext, region }) => {
      const decrypted = this.#keyring.open(`announcements ${region}`, ciphertext);
      if (decrypted && this.#keyring.isMember(region, decrypted.usesCurrentKey))
        onAnnouncement?.({ region, data: decrypted.plaintext });
    });
  }

  // ── Entries ───────────────────────────────────────────────────────────────

  /** An entry that cannot be decrypted is treated as missing. */
  async getEntry(key: string): Promise<ShareEntry | undefined> {
    const entry = await this.#inner.getEntry(toStoredKey(key));
    if (entry === undefined || key.startsWith(invitationPrefix)) return entry;
    const ciphertext = key === strategyEntryKey ? this.#stripEncryptionNotice(entry.text) : entry.text;
    const decrypted = this.#decrypt(parseSealedEntry(key, ciphertext));
    if (decrypted !== undefined) {
      const text = key.startsWith(registrationPrefix)
        ? this.#keyring.publicKeyOf(key.slice(registrationPrefix.length), decrypted)
        : fromUtf8(decrypted.plaintext);
      return { ...entry, text };
    }
    if (key !== strategyEntryKey) return undefined;
    throw new ReplicationError(
      'KEY_DIFFERS',
      `'${this.#share}' already exists and uses a different key from this folder: ${joinHint}`,
    );
  }

  #stripEncryptionNotice(text: string): string {
    if (text.startsWith(encryptedNotice)) return text.slice(encryptedNotice.length);
    throw new ReplicationError(
      'KEY_DIFFERS',
      `'${this.#share}' already exists and is not encrypted: to create another sync group, move .isochron/ out of this folder and choose another --share`,
    );
  }

  async listEntryKeys(prefix: string): Promise<readonly string[]> {
    const keys = await this.#inner.listEntryKeys(toStoredKey(prefix));
    return keys.map((key) => (key.startsWith(encryptedPrefix) ? key.slice(encryptedPrefix.length) : key));
  }

  setEntry(key: string, text: string, expectedRevision?: number): Promise<void> {
    if (key.startsWith(invitationPrefix)) return this.#inner.setEntry(key, text, expectedRevision);
    const ciphertext = toBase64(this.#keyring.currentSealer.seal(entryPurpose(key), utf8(text)));
    return this.#inner.setEntry(
      toStoredKey(key),
      key === strategyEntryKey ? encryptedNotice + ciphertext : ciphertext,
      expectedRevision,
    );
  }

  removeEntry(key: string, revision: number): Promise<boolean> {
    return this.#inner.removeEntry(toStoredKey(key), revision);
  }

  deletionRevision(key: string): Promise<number | undefined> {
    return this.#inner.deletionRevision(toStoredKey(key));
  }

  // ── Contents ──────────────────────────────────────────────────────────────

  /** Tries the current key first, then the old keys, which protect data stored before a rotation. */
  async #withAnyKey<T>(attempt: (sealer: Sealer) => Promise<T | undefined>): Promise<T | undefined> {
    for (const sealer of this.#keyring.sealers) {
      const result = await attempt(sealer);
      if (result !== undefined) return result;
    }
    return undefined;
  }

  #decryptName(name: string): string | undefined {
    return this.#keyring.sealers.map((sealer) => sealer.decryptName(name)).find((hash) => hash !== undefined);
  }

  async touchBlob(hash: string): Promise<boolean> {
    const exists = await this.#withAnyKey(
      async (sealer) => (await this.#inner.touchBlob(sealer.encryptName(hash))) || undefined,
    );
    return exists === true;
  }

  async listBlobs(): Promise<readonly string[]> {
    const hashes = (await this.#inner.listBlobs()).map((name) => this.#decryptName(name));
    return [...new Set(hashes)].filter((hash) => hash !== undefined);
  }

  blobRevision(hash: string, writtenBeforeMs?: number): Promise<number | undefined> {
    return this.#withAnyKey((sealer) => this.#inner.blobRevision(sealer.encryptName(hash), writtenBeforeMs));
  }

  /** Each key gives the blob a different encrypted name, so all names are tried. Only one can match `revision`. */
  async removeBlob(hash: string, revision: number): Promise<void> {
    for (const sealer of this.#keyring.sealers) await this.#inner.removeBlob(sealer.encryptName(hash), revision);
  }

  storeBlob(hash: string, content: Uint8Array, deltaBase?: string, transfer?: BlobTransfer): Promise<void> {
    const { currentSealer } = this.#keyring;
    const base = deltaBase === undefined ? undefined : currentSealer.encryptName(deltaBase);
    return this.#inner.storeBlob(
      currentSealer.encryptName(hash),
      currentSealer.sealContent(hash, content),
      base,
      transfer,
    );
  }

  countNewBytes(hash: string, content: Uint8Array, deltaBase: string): Promise<number> {
    const { currentSealer: sealer } = this.#keyring;
    return this.#inner.countNewBytes(
      sealer.encryptName(hash),
      sealer.sealContent(hash, content),
      sealer.encryptName(deltaBase),
    );
  }

  abandonUploads(): Promise<void> {
    return this.#inner.abandonUploads();
  }

  isNearlyFull(): Promise<boolean> {
    return this.#inner.isNearlyFull();
  }

  listOrphanedUploads(writtenBeforeMs?: number): Promise<readonly string[]> {
    return this.#inner.listOrphanedUploads(writtenBeforeMs);
  }

  removeOrphanedUploads(ids: readonly string[]): Promise<void> {
    return this.#inner.removeOrphanedUploads(ids);
  }

  loadBlob(hash: string, deltaBase?: Uint8Array, transfer?: BlobTransfer): Promise<Uint8Array | undefined> {
    return this.#withAnyKey(async (sealer) =>
      decryptContent(
        sealer,
        hash,
        await this.#inner.loadBlob(sealer.encryptName(hash), sealedDeltaBase(sealer, hash, deltaBase), transfer),
      ),
    );
  }
}

const sealedDeltaBase = (sealer: Sealer, hash: string, deltaBase: Uint8Array | undefined): Uint8Array | undefined =>
  deltaBase === undefined ? undefined : sealer.sealContent(hash, deltaBase);

const decryptContent = (sealer: Sealer, hash: string, ciphertext: Uint8Array | undefined): Uint8Array | undefined =>
  ciphertext === undefined ? undefined : tryDecrypt(() => sealer.openContent(hash, ciphertext));

const entryPurpose = (key: string): string => `entry ${key}`;

/** Returns undefined if the entry's text is not base64. */
const parseSealedEntry = (key: string, text: string): Sealed | undefined =>
  tryDecrypt(() => ({ purpose: entryPurpose(key), ciphertext: fromBase64(text) }));

const toStoredKey = (key: string): string =>
  key === strategyEntryKey || key.startsWith(invitationPrefix) ? key : encryptedPrefix + key;

export const encryptedCoordinator = (inner: Coordinator, keyring: ShareKeyring, share: string): Coordinator =>
  new EncryptedCoordinator(inner, keyring, share);
