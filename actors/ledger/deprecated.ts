/** The names under which `isochron/ledger` exported types up to version 0.5. */

export type {
  /** @deprecated Use `SyncPeerReply`. */
  SyncPeerReply as Reply,
  /** @deprecated Use `SyncPeerRequest`. */
  SyncPeerRequest as Question,
} from '../../protocol/ledger/verbs.ts';
export type {
  /** @deprecated Use `BlockAnnouncement`. */
  BlockAnnouncement as Announced,
  /** @deprecated Use `BlockMetadata`. */
  BlockMetadata as BlockFacts,
} from './chain.ts';
