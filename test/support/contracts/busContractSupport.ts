/** Types and helpers shared by the bus contract tests. */
import { expect } from 'vitest';
import { z } from 'zod';
import type { Bus, BusStatus, Frame, HeaderList } from '../../../bus/bus.ts';
import type { BusOptions } from '../../../bus/core.ts';
import type { RpcMethodSpec, RpcMethodTable } from '../../../protocol/declaration.ts';
import { type Role, roles } from '../../../protocol/roles.ts';

/** A client that publishes and subscribes to raw subjects, without a `Bus`. */
export interface RawClient {
  publish(subject: string, data: string | Uint8Array, headers?: HeaderList, reply?: string): void;
  subscribe(subject: string, handler: (frame: Frame) => void): void;
  flush(): Promise<void>;
}

export interface CuttableBus {
  readonly bus: Bus;
  cut(): Promise<void>;
  restore(): Promise<void>;
}

export interface BusUnderTest {
  connect(node: string, role: Role, options?: Partial<BusOptions>): Promise<Bus>;
  raw(node: string): Promise<RawClient>;
  /** Connects a bus whose connection can be cut without affecting the others. */
  connectCuttable(node: string, role: Role, options?: Partial<BusOptions>): Promise<CuttableBus>;
  readonly maxPayload: number;
}

const verb = (spec: Partial<RpcMethodSpec> = {}): RpcMethodSpec => ({
  summary: 'For tests.',
  request: z.looseObject({}),
  reply: z.unknown(),
  askedBy: roles,
  answeredBy: ['validator', 'device', 'host'],
  any: false,
  ...spec,
});

/** The verbs that the contract tests use. The NATS server's permissions are generated from the same table. */
export const contractVerbs: RpcMethodTable = {
  'test.echo': verb({ any: true }),
  'test.add': verb({ request: z.object({ a: z.int(), terms: z.array(z.int()) }) }),
  'test.other': verb(),
  'test.late': verb(),
  'test.read': verb({ any: true, reads: true }),
};

export const contractCluster = 'test';
export const prefix = `iso.v1.${contractCluster}.`;
export const code = (expected: string) => expect.objectContaining({ code: expected });
export const text = (frame: Frame) => new TextDecoder().decode(frame.data);

/** Creates an asynchronous queue. `next` resolves with the next pushed value, so a test times out if none arrives. */
export const inbox = <T>() => {
  const waiting: ((value: T) => void)[] = [];
  const values: T[] = [];
  return {
    push: (value: T): void => {
      const next = waiting.shift();
      if (next === undefined) values.push(value);
      else next(value);
    },
    next: (): Promise<T> =>
      new Promise((resolve) => {
        if (values.length > 0) resolve(values.shift() as T);
        else waiting.push(resolve);
      }),
    seen: values,
  };
};

/** Blocks the event loop for `ms` milliseconds. */
export const spin = (ms: number): void => {
  const end = performance.now() + ms;
  while (performance.now() < end);
};

/** Creates a handler that replies only after the test calls `release`. */
export const createHeldHandler = () => {
  let release = (): void => undefined;
  let arrived = (): void => undefined;
  const released = new Promise<void>((resolve) => {
    release = resolve;
  });
  const waiting = new Promise<void>((resolve) => {
    arrived = resolve;
  });
  return {
    waiting,
    release: () => release(),
    wait: async (): Promise<unknown> => {
      arrived();
      await released;
      return { done: true };
    },
  };
};

export const waitForStatus = (bus: Bus, type: BusStatus['type']): Promise<BusStatus> =>
  new Promise((resolve) => {
    if (bus.status().type === type) return resolve(bus.status());
    const stop = bus.onStatus((status) => {
      if (status.type !== type) return;
      stop();
      resolve(status);
    });
  });
