/** The `isochron/delivery` entry point: clients for share holders over NATS, REST or gRPC (docs/delivery.md). */
export type { HolderSet } from '../../protocol/delivery/holderSet.ts';
export type { Share } from '../../protocol/delivery/limits.ts';
export { combineShares, shareFromText, shareToText } from '../../protocol/delivery/share.ts';
export type {
  BatchReply,
  ConfirmationReply,
  ContributionReply,
  DeliveryRecord,
  ShareReply,
} from '../../protocol/delivery/verbs.ts';
export { IsochronError } from '../../protocol/errors.ts';
export type { VerbReply } from '../../protocol/verbs.ts';
export {
  DeliveryClient,
  type DeliveryClientOptions,
  type DeliveryLogLevel,
  type ReceivedShare,
  ServerUntrustedError,
  SystemKeyUnknownError,
} from './client.ts';
export type { Reshared } from './dealer.ts';
export { Dealer, type DealerOptions, type HolderKey, type SharedSecret } from './dealer.ts';
export { overGrpc, overRest, pinOf, type ServerTrust } from './httpTransports.ts';
export { type DeliveryKey, DeliveryKeyError, keyFromText } from './key.ts';
export * from './mock.ts';
export { type OpenedDealer, openDealer } from './openDealer.ts';
export { type DeliveryTransport, type RetryOptions, ServerUnreachableError, TlsError } from './transport.ts';
