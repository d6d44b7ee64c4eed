/** A durable job passes its result directly to the callers in its own process, and then leaves memory. */
import { describe, expect, test } from 'vitest';
import { defineJob, delay, jobs } from '../../../index.ts';
import { createDeployment, type StorageKind, storageKinds } from '../../support/durable/deployment.ts';

const createReport = () => ({
  rows: [{ total: 1, note: undefined }],
  bytes: Uint8Array.of(1, 2),
  totalsByDay: new Map([[new Date(0), { total: 1 }]]),
});

const deploy = async (kind: StorageKind, keepMs = 86_400_000) => {
  const { start, settle, clock } = createDeployment(kind);
  const report = defineJob({ name: 'report', run: () => delay(clock, 100).then(createReport) });
  const { system, metrics } = await start([jobs(report, { isolation: 'inline', keepMs })]);
  const residentCount = () => metrics.read().find(({ name }) => name === 'actors_resident')?.value;
  return { pool: system.pool(report), settle, residentCount };
};

describe.each(storageKinds)('on %s', (kind) => {
  test('a job leaves memory as soon as its caller has the result', async () => {
    const { pool, settle, residentCount } = await deploy(kind);
    for (const id of ['a', 'b']) {
      expect(await settle(pool.run(undefined, { id }))).toStrictEqual(createReport());
      expect(residentCount()).toBe(0);
    }
  });

  test.each([5_000, 86_400_000])('with a keepMs of %i, a caller changes only its own result', async (keepMs) => {
    const { pool, settle } = await deploy(kind, keepMs);
    const [first, second] = await settle(
      Promise.all([pool.run(undefined, { id: 'a' }), pool.run(undefined, { id: 'a' })]),
    );
    first.rows.length = 0;
    first.bytes.fill(0);
    for (const day of first.totalsByDay.values()) day.total = 0;
    expect(second).toStrictEqual(createReport());
    expect(await settle(pool.resultOf('a'))).toStrictEqual(createReport());
  });
});
