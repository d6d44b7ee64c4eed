/** A durable job fails, and can be read, rerun and deleted, although the dead-letter queue has no space for it. */
// @module-tag slow
import { describe, expect, onTestFinished, test } from 'vitest';
import { defineJob, jobs } from '../../../index.ts';
import { deadLetterLimits } from '../../../storage/actorStorage.ts';
import { MemoryStream } from '../../support/broker/stream.ts';
import { createDeployment, type StorageKind, storageKinds } from '../../support/durable/deployment.ts';

/** On a broker, all definitions share a stream with its own count limit, so the queue is limited by its size instead. */
const limitQueueToOneLetter = (): void => {
  const { count } = deadLetterLimits;
  const { state } = MemoryStream.prototype;
  Object.assign(deadLetterLimits, { count: 1 });
  MemoryStream.prototype.state = async function (filter) {
    return { ...(await state.call(this, filter)), ...(filter?.includes('.letters.') && { maxBytes: 1 }) };
  };
  onTestFinished(() => {
    Object.assign(deadLetterLimits, { count });
    MemoryStream.prototype.state = state;
  });
};

const deploy = (storage: StorageKind, residentBytesMax?: number) => {
  limitQueueToOneLetter();
  const deployment = createDeployment(storage);
  deployment.server.shardCount = 1;
  const service = { isUp: false };
  const scan = defineJob({
    name: 'scan',
    run: (image: Uint8Array) => (service.isUp ? image.length : Promise.reject(new Error('the service is down'))),
  });
  const start = async () => {
    const process = await deployment.start([jobs(scan, { keepMs: 86_400_000, isolation: 'inline' })], {
      residentBytesMax,
    });
    return { ...process, pool: process.system.pool(scan), queue: process.system.deadLettersOf(scan) };
  };
  return { ...deployment, start, service };
};

describe.each(storageKinds)('on %s', (storage) => {
  test.each([100, 495_000, 899_000])(
    'every call settles with an input of %i bytes, and no job is lost',
    async (bytes) => {
      const { start, settle, clock, service } = deploy(storage);
      const image = new Uint8Array(bytes);
      const first = await start();
      for (const id of ['a', 'b', 'c', 'd']) {
        await expect(settle(first.pool.run(image, { id }))).rejects.toThrow('the service is down');
        await expect(settle(first.pool.resultOf(id))).rejects.toThrow('the service is down');
        expect(await settle(first.pool.statusOf(id))).toMatchObject({ state: 'failed' });
        expect(await settle(first.pool.cancel(id))).toBe(false);
      }
      expect(await settle(first.pool.forget('d'))).toBe(true);
      await first.stop();

      service.isUp = true;
      const { pool, queue } = await start();
      expect(await settle(pool.statusOf('c'))).toMatchObject({ state: 'failed' });
      for (const _ of ['a', 'b', 'c']) await settle(queue.resendAll()).then(() => clock.advance(15_000));
      for (const id of ['a', 'b', 'c'])
        expect(await settle(pool.statusOf(id))).toEqual({ state: 'done', result: bytes });
      expect(await settle(pool.statusOf('d'))).toEqual({ state: 'unknown' });
      expect((await settle(queue.list())).total).toBe(0);
    },
  );

  test('jobs whose dead letters wait can be evicted, and their letters still arrive once each', async () => {
    const { start, settle, clock, service } = deploy(storage, 1);
    const { pool, queue, metrics } = await start();
    const ids = ['a', 'b', 'c', 'd', 'e'];
    for (const id of ids) await expect(settle(pool.run(Uint8Array.of(1), { id }))).rejects.toThrow();
    await clock.advance(2_000);
    expect((await settle(queue.list())).total).toBe(1);
    expect(metrics.read().find(({ name }) => name === 'actors_resident')?.value).toBe(0);
    service.isUp = true;
    const resentKeys: string[] = [];
    for (const _ of ids) {
      resentKeys.push(...(await settle(queue.list())).letters.map(({ key }) => key));
      await settle(queue.resendAll()).then(() => clock.advance(15_000));
    }
    expect(resentKeys.toSorted()).toEqual(ids);
  });
});
