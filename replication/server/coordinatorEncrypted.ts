/**
 * A coordinator whose server can read nothing but names of regions, sizes and times. It encrypts messages, entries, contents
 * and names of contents with the key of the share, and nobody else needs to know of that.
 */
import { BytesTextError, fromBase64, fromUtf8, toBase64, toHex, utf8 } from '../../protocol/bytes.ts';
import { DecryptionError } from '../../protocol/cryptoTypes.ts';
import { dropPiece } from '../messages/change.ts';
import { ReplicationError } from '../messages/errors.ts';
import { invitationMs } from '../messages/hosting.ts';
import type { Sealer } from '../messages/seal.ts';
import type {
  AnnouncedWord,
  Announcement,
  Coordinator,
  CoordinatorNews,
  ShareEntry,
  StoredMessage,
  StreamState,
} from './coordinator.ts';
import type { ShareKeyring } from './keyring.ts';
import type { Lender, TakerNews } from './lending.ts';

/** The first entry that every region reads. Whoever has no key finds there why it cannot go on; 0.1.0 prints it. */
const strategyEntry = 'strategy';
const encryptedMark =
  "(this share is encrypted; a newer isochron joins it with a line from 'isochron replicate invite') ";
/** Everybody reads there of a new key; it is sealed for each region. */
const keysEntry = 'keys';
/** Keeps encrypted entries apart from those of regions that tried to join without the key. */
const ownPrefix = 'encrypted.';
/** Invitations are encrypted with a secret of their own, for somebody who has no key yet. */
export const invitationPrefix = 'invitation.';

/** @param nowMs by the clock of the server */
export const removeOldInvitations = async (coordinator: Coordinator, nowMs: number): Promise<void> => {
  for (const key of await coordinator.keys(invitationPrefix)) {
    const entry = await coordinator.entry(key);
    if (entry !== undefined && entry.storedMs < nowMs - invitationMs)
      await coordinator.removeEntry(key, entry.revision);
  }
};

const joinIt = "join it with a line that 'isochron replicate invite' prints where it is replicated already";

/** @throws ReplicationError `KEY_DIFFERS` when the entry of a share without a key says that the share has one */
export const checkNotEncrypted = (share: string, strategy: string): void => {
  if (strategy.startsWith(encryptedMark))
    throw new ReplicationError(
      'KEY_DIFFERS',
      `'${share}' is encrypted, and this folder does not have its key: ${joinIt}`,
    );
};

class EncryptedCoordinator implements Coordinator {
  readonly askHost: Coordinator['askHost'];
  readonly #inner: Coordinator;
  readonly #keyring: ShareKeyring;
  readonly #share: string;
  /** Of the entry that the keyring has learned. */
  #keysRevision = 0;

  constructor(inner: Coordinator, keyring: ShareKeyring, share: string) {
    this.askHost = inner.askHost;
    this.#inner = inner;
    this.#keyring = keyring;
    this.#share = share;
  }

  async open(): Promise<StreamState> {
    const state = await this.#inner.open();
    await this.#learnKeys();
    return state;
  }

  // ── Its keys ──────────────────────────────────────────────────────────────

  async #learnKeys(): Promise<void> {
    const entry = await this.#inner.entry(keysEntry);
    if (entry === undefined) return;
    await this.#keyring.learn(entry.text, async (region) => (await this.entry(`region.${region}`))?.text);
    this.#keysRevision = entry.revision;
  }

  async members(): Promise<ReadonlyMap<string, string>> {
    await this.#learnKeys();
    const found = new Map<string, string>();
    for (const key of await this.keys('region.')) {
      const entry = await this.#inner.entry(placeOf(key));
      const opened = entry && this.#opened(`entry ${key}`, entry.text);
      const region = key.slice('region.'.length);
      if (opened && this.#keyring.isMember(region, opened.isPresent)) found.set(region, fromUtf8(opened.text));
    }
    return found;
  }

  /** Over the keys that it knows alone: otherwise somebody whom another region removes now would get this one. */
  async renewKey(members: ReadonlyMap<string, string>): Promise<boolean> {
    const { last } = await this.#inner.state();
    const text = this.#keyring.renewed(members, last);
    const over = this.#keysRevision;
    let failure: unknown;
    await this.#inner.setEntry(keysEntry, text, over).catch((error: unknown) => {
      failure = error;
    });
    const found = await this.#inner.entry(keysEntry);
    if (found?.text !== text && (found?.revision ?? 0) === over) throw failure;
    await this.#learnKeys();
    return found?.text === text;
  }

  #opened(place: string, text: string): ReturnType<ShareKeyring['open']> {
    return unlessForged(() => this.#keyring.open(place, fromBase64(text)));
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
    const open = ({ data, region }: StoredMessage) => this.#keyring.open(`messages ${region}`, data);
    // Somebody may have changed the key.
    if (messages.some((one) => open(one) === undefined)) await this.#learnKeys();
    return messages.map((message) => {
      const opened = open(message);
      const isHeard = opened && this.#keyring.isMember(message.region, opened.isPresent, message.sequence);
      // Without a signature it is refused like any other message that its region has not sent.
      return { ...message, data: isHeard ? opened.text : new Uint8Array() };
    });
  }

  publish(region: string, id: string, data: Uint8Array): Promise<number> {
    const { present } = this.#keyring;
    const mark = toHex(present.mark('ids of messages', utf8(id)));
    return this.#inner.publish(region, mark, present.seal(`messages ${region}`, data));
  }

  forget(sequences: readonly number[]): Promise<void> {
    return this.#inner.forget(sequences);
  }

  async announce(region: string, data: Uint8Array, word?: AnnouncedWord): Promise<void> {
    await this.#inner.announce?.(region, this.#keyring.present.seal(`announcements ${region}`, data), word);
  }

  lend(region: string, lender: Lender): () => void {
    const sealed: Lender = {
      find: (name) => {
        const sealer = this.#keyring.sealers.find((one) => one.hashOf(name) !== undefined);
        const hash = sealer?.hashOf(name);
        const content = hash === undefined ? undefined : lender.find(hash);
        if (sealer === undefined || hash === undefined || content === undefined) return undefined;
        const text = sealer.sealContent(hash, content);
        dropPiece(content);
        return text;
      },
      told: (other, name, outcome) => lender.told(other, this.#hashOf(name) ?? '', outcome),
    };
    return this.#inner.lend?.(region, sealed) ?? (() => undefined);
  }

  async borrow(from: string, hash: string, like?: Uint8Array): Promise<Uint8Array | undefined> {
    const { present } = this.#keyring;
    const sealed = await this.#inner.borrow?.(from, present.nameOf(hash), sealedLike(present, hash, like));
    return contentIn(present, hash, sealed);
  }

  async thank(from: string, region: string, hash: string, outcome: TakerNews): Promise<void> {
    await this.#inner.thank?.(from, region, this.#keyring.present.nameOf(hash), outcome);
  }

  watch(listener: (news: CoordinatorNews) => void, hear?: (one: Announcement) => void): () => void {
    return this.#inner.watch(listener, ({ data: sealed, region }) => {
      const opened = this.#keyring.open(`announcements ${region}`, sealed);
      if (opened && this.#keyring.isMember(region, opened.isPresent)) hear?.({ region, data: opened.text });
    });
  }

  // ── Entries ───────────────────────────────────────────────────────────────

  /** What no region has written counts as missing. */
  async entry(key: string): Promise<ShareEntry | undefined> {
    const found = await this.#inner.entry(placeOf(key));
    if (found === undefined || key.startsWith(invitationPrefix)) return found;
    const sealed = key === strategyEntry ? this.#withoutMark(found.text) : found.text;
    const opened = this.#opened(`entry ${key}`, sealed);
    if (opened !== undefined) return { ...found, text: fromUtf8(opened.text) };
    if (key !== strategyEntry) return undefined;
    throw new ReplicationError(
      'KEY_DIFFERS',
      `'${this.#share}' is there already and has another key than this folder: ${joinIt}`,
    );
  }

  #withoutMark(text: string): string {
    if (text.startsWith(encryptedMark)) return text.slice(encryptedMark.length);
    throw new ReplicationError(
      'KEY_DIFFERS',
      `'${this.#share}' is there already and is not encrypted: for another one, move .isochron/ out of this folder and choose another --share`,
    );
  }

  async keys(prefix: string): Promise<readonly string[]> {
    const keys = await this.#inner.keys(placeOf(prefix));
    return keys.map((key) => (key.startsWith(ownPrefix) ? key.slice(ownPrefix.length) : key));
  }

  setEntry(key: string, text: string, over?: number): Promise<void> {
    if (key.startsWith(invitationPrefix)) return this.#inner.setEntry(key, text, over);
    const sealed = toBase64(this.#keyring.present.seal(`entry ${key}`, utf8(text)));
    return this.#inner.setEntry(placeOf(key), key === strategyEntry ? encryptedMark + sealed : sealed, over);
  }

  removeEntry(key: string, revision: number): Promise<boolean> {
    return this.#inner.removeEntry(placeOf(key), revision);
  }

  // ── Contents ──────────────────────────────────────────────────────────────

  /** Under the present key first: what was stored before a change of keys stands under an old one. */
  async #first<T>(ask: (sealer: Sealer) => Promise<T | undefined>): Promise<T | undefined> {
    for (const sealer of this.#keyring.sealers) {
      const found = await ask(sealer);
      if (found !== undefined) return found;
    }
    return undefined;
  }

  #hashOf(name: string): string | undefined {
    return this.#keyring.sealers.map((sealer) => sealer.hashOf(name)).find((hash) => hash !== undefined);
  }

  async has(hash: string): Promise<boolean> {
    const found = await this.#first(async (sealer) => (await this.#inner.has(sealer.nameOf(hash))) || undefined);
    return found === true;
  }

  async contents(): Promise<readonly string[]> {
    const hashes = (await this.#inner.contents()).map((name) => this.#hashOf(name));
    return [...new Set(hashes)].filter((hash) => hash !== undefined);
  }

  revisionOf(hash: string): Promise<number | undefined> {
    return this.#first((sealer) => this.#inner.revisionOf(sealer.nameOf(hash)));
  }

  /** Only one of them has that revision. */
  async removeContent(hash: string, revision: number): Promise<void> {
    for (const sealer of this.#keyring.sealers) await this.#inner.removeContent(sealer.nameOf(hash), revision);
  }

  store(hash: string, content: Uint8Array, like?: string): Promise<void> {
    const { present } = this.#keyring;
    const base = like === undefined ? undefined : present.nameOf(like);
    return this.#inner.store(present.nameOf(hash), present.sealContent(hash, content), base);
  }

  unnamed(): Promise<readonly string[]> {
    return this.#inner.unnamed();
  }

  removeUnnamed(ids: readonly string[]): Promise<void> {
    return this.#inner.removeUnnamed(ids);
  }

  load(hash: string, like?: Uint8Array): Promise<Uint8Array | undefined> {
    return this.#first(async (sealer) =>
      contentIn(sealer, hash, await this.#inner.load(sealer.nameOf(hash), sealedLike(sealer, hash, like))),
    );
  }
}

const sealedLike = (sealer: Sealer, hash: string, like: Uint8Array | undefined): Uint8Array | undefined =>
  like === undefined ? undefined : sealer.sealContent(hash, like);

const contentIn = (sealer: Sealer, hash: string, sealed: Uint8Array | undefined): Uint8Array | undefined =>
  sealed === undefined ? undefined : unlessForged(() => sealer.openContent(hash, sealed));

/** Undefined when no region has sealed it for that place. */
const unlessForged = <T>(open: () => T): T | undefined => {
  try {
    return open();
  } catch (error) {
    if (error instanceof DecryptionError || error instanceof BytesTextError) return undefined;
    throw error;
  }
};

const placeOf = (key: string): string =>
  key === strategyEntry || key.startsWith(invitationPrefix) ? key : ownPrefix + key;

export const encryptedCoordinator = (inner: Coordinator, keyring: ShareKeyring, share: string): Coordinator =>
  new EncryptedCoordinator(inner, keyring, share);
