/** The `isochron/client` entry point: lets any application use a cluster's synchronisation service (docs/client.md). */
export { AskTimeoutError, BusDeniedError, BusUnavailableError, NoRespondersError, RemoteError } from '../bus/errors.ts';
export type { BusTls } from '../bus/nats/servers.ts';
export { IsochronError } from '../protocol/errors.ts';
export type { FeatureBits } from '../protocol/identity/featureKeys.ts';
export type { FeatureConfig } from '../protocol/messages.ts';
export type { Role } from '../protocol/roles.ts';
export type { ServiceReply } from '../protocol/service/methods.ts';
export { selectSubcarriers } from '../protocol/time/featureConfig.ts';
export type { EpochReply } from '../protocol/time/verbs.ts';
export type { MatReason } from '../protocol/tokens/mats.ts';
export * from './client.ts';
export * from './errors.ts';
export * from './service.ts';
export type { TokenClaims, TokenVerifier } from './tokenVerifier.ts';
