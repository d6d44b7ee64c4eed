/** Entry point of `isochron/simulation`: deterministic simulation of a cluster in virtual time on a virtual network. */

export type { Bus } from '../bus/bus.ts';
export type { DatagramTransport } from '../bus/udp.ts';
export type { NodeMaterial } from '../protocol/material.ts';
export type { TreeNode } from '../protocol/supervisor/verbs.ts';
export type { DealtTokenKey } from '../protocol/tokens/groupKey.ts';
export type { MatReason } from '../protocol/tokens/mats.ts';
export type { NodeClock } from '../runtime/clock/virtualClock.ts';
export type { FactBoard } from '../runtime/core/messaging/facts.ts';
export type { Sample } from '../runtime/world/world.ts';
export type { MemoryStore } from '../storage/memory/store.ts';
export * from './cluster.ts';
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
