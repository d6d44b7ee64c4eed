/** Runs all bus contract tests. They apply to both the in-memory bus and NATS. */
import { busAsksContract } from './busAsksContract.ts';
import type { BusUnderTest } from './busContractSupport.ts';
import { busEdgesContract } from './busEdgesContract.ts';
import { busMessagesContract } from './busMessagesContract.ts';
import { busResilienceContract } from './busResilienceContract.ts';

export * from './busContractSupport.ts';

export const busContract = (fixture: () => BusUnderTest): void => {
  busMessagesContract(fixture);
  busAsksContract(fixture);
  busEdgesContract(fixture);
  busResilienceContract(fixture);
};
