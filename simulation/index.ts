/** Entry point of `isochron/simulation`: deterministic simulation of a cluster in virtual time on a virtual network. */

export { type HandledEvent, SimulatedCluster, type SimulationOptions } from './cluster.ts';
export type { MessageListener } from './interceptor.ts';
export { invariants } from './invariants/all.ts';
export type { Invariant, RunView, Watcher } from './invariants/invariant.ts';
export { livenessInvariants } from './invariants/liveness.ts';
export type { NetworkConditions } from './network.ts';
export { type RunOptions, type RunResult, runScenario } from './run.ts';
export { type Fault, parseScenario, type Scenario, ScenarioError, type ScenarioInput } from './scenario.ts';
export type { TraceEntry } from './trace.ts';
export type { Violation, WatchOptions } from './watch.ts';
