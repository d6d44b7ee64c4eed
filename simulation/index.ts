/** Entry point of `isochron/simulation`: deterministic simulation of a cluster in virtual time on a virtual network. */
export * from './cluster.ts';
export * from './deprecated.ts';
export * from './fuzz.ts';
export type { MessageListener, StepHook } from './interceptor.ts';
export * from './invariants/all.ts';
export * from './network.ts';
export { type SimulationOutcome, SimulationPool, type SimulationTask, type SimulationUpdate } from './pool.ts';
export * from './run.ts';
export * from './scenario.ts';
/** An alias of `usualMs`, kept for compatibility. */
export { usualMs as USUAL_MS } from './scenario.ts';
export * from './scenarios.ts';
export { type ProtocolStep, protocolSteps } from './steps.ts';
export * from './trace.ts';
export * from './traceFile.ts';
export * from './watch.ts';
