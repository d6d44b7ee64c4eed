/** The names under which `isochron/client` exported types up to version 0.5. */

export type {
  /** @deprecated Use `DeriveKeysRequest`. */
  DeriveKeysRequest as DeriveQuestion,
  /** @deprecated Use `DeviceKeysQuery`. */
  DeviceKeysQuery as KeyQuestion,
  /** @deprecated Use `TokenVerification`. */
  TokenVerification as Verdict,
} from './client.ts';
export type {
  /** @deprecated Use `ServiceCall`. */
  ServiceCall as ServiceQuestion,
} from './service.ts';
