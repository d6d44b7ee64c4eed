/** The names under which `isochron/simulation` exported types and values in earlier versions. */

export type {
  /** @deprecated Use `HandledEvent`. */
  HandledEvent as Handled,
} from './cluster.ts';
export type {
  /** @deprecated Use `FailurePredicate`. */
  FailurePredicate as Fails,
} from './fuzz.ts';
export type {
  /** @deprecated Use `MessageListener`. */
  MessageListener as Ear,
} from './interceptor.ts';
export {
  /** @deprecated Use `keysExpire`. */
  keysExpire as keysEnd,
  /** @deprecated Use `tokensExpire`. */
  tokensExpire as tokensEnd,
} from './invariants/tokens.ts';
export type {
  /** @deprecated Use `EndFault`. */
  EndFault as Lift,
} from './network.ts';
export type {
  /** @deprecated Use `SimulationOutcome`. */
  SimulationOutcome as Outcome,
  /** @deprecated Use `SimulationTask`. */
  SimulationTask as Order,
  /** @deprecated Use `SimulationUpdate`. */
  SimulationUpdate as News,
} from './pool.ts';
export type {
  /** @deprecated Use `ByzantineBehaviour`. */
  ByzantineBehaviour as Deed,
} from './scenario.ts';
export type {
  /** @deprecated Use `ScenarioOptions`. */
  ScenarioOptions as StagingOptions,
  /** @deprecated Use `ScenarioSize`. */
  ScenarioSize as Stage,
} from './scenarios.ts';
