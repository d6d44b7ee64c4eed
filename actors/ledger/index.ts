/**
 * `isochron/ledger` keeps an application in sync with a blockchain, using untrusted peers. It works with any chain
 * whose validators sign blocks as described in docs/wire.md. See docs/ledger.md for a guide.
 */

export {
  type Block,
  type BlockHeader,
  blockHash,
  decodeBlock,
  encodeBlock,
  encodeBlocks,
  encodeHeader,
  noStateRoot,
  originOf,
} from '../../protocol/ledger/block.ts';
export type { ProofFault } from '../../protocol/ledger/certificate.ts';
export {
  type Ballot,
  type Certificate,
  type CommitProof,
  certify,
  decodeProven,
  encodeProven,
  findProofFault,
  type LedgerValidator,
  type ProvenHeader,
  ValidatorSet,
  type Vote,
  votedBytes,
} from '../../protocol/ledger/certificate.ts';
export type { StrategyName, SyncConfig, SyncConfigInput } from '../../protocol/ledger/config.ts';
export type { Piece } from '../../protocol/ledger/state.ts';
export {
  decodeDelta,
  encodeDelta,
  KeyValueState,
  type StateChunk,
  type StateDelta,
} from '../../protocol/ledger/state.ts';
export {
  headersMax,
  questionSchema,
  replyBytesMax,
  type SyncPeerReply,
  type SyncPeerRequest,
} from '../../protocol/ledger/verbs.ts';
export { rawDeflate } from '../../runtime/rawDeflate.ts';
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
} from '../../simulation/ledger/scenarios.ts';
export {
  honest,
  liar,
  type PeerMisbehaviour,
  TestChain,
  type TestChainOptions,
  type TestPeer,
} from '../../simulation/ledger/testChain.ts';
export type { StoreValue } from '../../storage/store.ts';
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
} from './chain.ts';
export * from './deprecated.ts';
export type { BlacklistReason } from './errors.ts';
export { SyncArgumentError } from './errors.ts';
export { KeyValueMachine } from './keyValue.ts';
export type { DownloadTask, TaskId } from './library.ts';
export {
  DownloadCoordinator,
  SyncBlockValidator,
  SyncStateValidator,
  type ValidationResult,
} from './library.ts';
export type { DownloadProgress, DownloadStatistics } from './sync/bandwidth.ts';
export { SyncPerformanceMonitor } from './sync/monitor.ts';
export {
  type PeerHealth,
  type PeerPerformance,
  type PeerQuality,
  SyncPeerManager,
} from './sync/peers.ts';
export {
  type ProgressTrend,
  type SyncProgress,
  SyncProgressTracker,
} from './sync/progress.ts';
export {
  createSyncManager,
  SyncEndedError,
  SyncIncompleteError,
  type SyncManager,
  type SyncManagerOptions,
  type SyncState,
  type SyncStatus,
} from './sync/syncManager.ts';
