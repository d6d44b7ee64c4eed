/** Serves a validator's REST and gRPC delivery ports without running the validator. */
import { onTestFinished } from 'vitest';
import { isDeliveringSharesFact } from '../../../actors/facts.ts';
import { type DeliveryPortOptions, serveDelivery } from '../../../cluster/delivery/serve.ts';
import { createClock, createMetrics } from '../../../index.ts';
import type { Clock } from '../../../timing/clock.ts';

type Ask = (verb: string, message: object) => Promise<object>;

/**
 * Opens both ports. `askOwnNode` handles requests for this validator, and `askKeeper` handles those forwarded to another
 * one.
 */
export const serve = async (
  askOwnNode: Ask,
  askKeeper?: Ask,
  ports: DeliveryPortOptions['ports'] = { port: 0, grpcPort: 0 },
  clock: Clock = createClock(),
) => {
  const lines: Record<string, unknown>[] = [];
  const write = (action: string, fields: object): void => void lines.push({ action, ...fields });
  const bus = { ask: (to: string, verb: string, message: object) => askKeeper?.(`${to} ${verb}`, message) };
  const hear = (_fact: unknown, listener: () => void): (() => void) => {
    listener();
    return () => undefined;
  };
  const facts = Object.assign(new Map([[isDeliveringSharesFact, true]]), { hear });
  const options = {
    ports,
    askOwnNode,
    files: { dir: '.' },
    system: { facts },
    world: { bus, clock, metrics: createMetrics(), log: { info: write, error: write } },
  };
  const close = await serveDelivery(options as unknown as DeliveryPortOptions);
  onTestFinished(close);
  const urlOf = (protocol: string): string => String(lines.find((line) => line.protocol === protocol)?.url);
  return { lines, rest: urlOf('rest'), grpc: urlOf('grpc') };
};
