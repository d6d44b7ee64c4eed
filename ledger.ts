/**
 * `isochron/ledger` keeps an application in sync with a blockchain, using untrusted peers. It works with any chain
 * whose validators sign blocks as described in docs/wire.md. See docs/ledger.md for a guide.
 */

export type {
  BlockAnnouncement,
  BlockFormat,
  BlockMetadata,
  ConsensusLink,
  Database,
  FrozenState,
  PeerId,
  PeerLink,
  StateMachine,
} from './actors/ledger/chain.ts';
export type { BlacklistReason } from './actors/ledger/errors.ts';
export { SyncArgumentError, SyncEndedError } from './actors/ledger/errors.ts';
export { KeyValueMachine } from './actors/ledger/keyValue.ts';
export type { DownloadTask, TaskId } from './actors/ledger/library.ts';
export {
  DownloadCoordinator,
  SyncBlockValidator,
  SyncStateValidator,
  type ValidationResult,
} from './actors/ledger/library.ts';
export type { DownloadProgress, DownloadStatistics } from './actors/ledger/sync/bandwidth.ts';
export { SyncPerformanceMonitor } from './actors/ledger/sync/monitor.ts';
export {
  type PeerHealth,
  type PeerPerformance,
  type PeerQuality,
  SyncPeerManager,
} from './actors/ledger/sync/peers.ts';
export {
  type ProgressTrend,
  type SyncProgress,
  SyncProgressTracker,
} from './actors/ledger/sync/progress.ts';
export {
  createSyncManager,
  SyncIncompleteError,
  type SyncManager,
  type SyncManagerOptions,
  type SyncState,
  type SyncStatus,
} from './actors/ledger/sync/syncManager.ts';
export {
  type Block,
  type BlockHeader,
  blockHash,
  encodeBlock,
  encodeBlocks,
  noStateRoot,
  originOf,
} from './protocol/ledger/block.ts';
export type { ProofFault } from './protocol/ledger/certificate.ts';
export {
  type Ballot,
  type Certificate,
  type CommitProof,
  certify,
  encodeProven,
  type LedgerValidator,
  type ProvenHeader,
  ValidatorSet,
  type Vote,
  votedBytes,
} from './protocol/ledger/certificate.ts';
export type { StrategyName, SyncConfig, SyncConfigInput } from './protocol/ledger/config.ts';
export type { Piece } from './protocol/ledger/state.ts';
export { encodeDelta, KeyValueState, type StateChunk, type StateDelta } from './protocol/ledger/state.ts';
export { questionSchema, type SyncPeerReply, type SyncPeerRequest } from './protocol/ledger/verbs.ts';
export { rawDeflate } from './runtime/rawDeflate.ts';
export {
  assertSyncConsistency,
  type BenchmarkResult,
  createBlockchainWithGaps,
  createTestSyncManager,
  type NetworkScenario,
  type ScenarioResult,
  SyncTestFramework,
  simulateNetworkPartitionScenario,
  type TestSyncManager,
  type TestSyncOptions,
} from './simulation/ledger/scenarios.ts';
export {
  honest,
  liar,
  type PeerMisbehaviour,
  TestChain,
  type TestChainOptions,
  type TestPeer,
} from './simulation/ledger/testChain.ts';
export type { StoreValue } from './storage/store.ts';
