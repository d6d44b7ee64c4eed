/** Tests that the order of an ESP32 log's columns does not matter. */
import fc from 'fast-check';
import { expect, test } from 'vitest';
import { piecesOf, readAll } from '../../../support/hardware/reading.ts';

const values = Array.from({ length: 128 }, (_, i) => (i < 2 || (i >= 54 && i < 76) ? 0 : (i % 23) - 11));
const firmwareCells: Readonly<Record<string, string | number>> = {
  type: 'CSI_DATA',
  id: 1_600_000_000,
  mac: '02:00:5e:10:00:01',
  rssi: -50,
  ...Object.fromEntries(
    'rate,sig_mode,mcs,bandwidth,smoothing,not_sounding,aggregation,stbc,fec_coding,sgi'
      .split(',')
      .map((name) => [name, 0]),
  ),
  noise_floor: -95,
  ampdu_cnt: 0,
  channel: 6,
  secondary_channel: 0,
  local_timestamp: 1_500_000_000,
  ant: 0,
  sig_len: 83,
  rx_state: 0,
  len: 128,
  first_word: 0,
  data: `"[${values}]"`,
};

test.for<readonly [string, Readonly<Record<string, string | number>>, string | undefined]>([
  ['no PC time', {}, undefined],
  ['a ten-digit counter', { packet_number: 1_700_000_001 }, undefined],
  ['a Unix time', { host_time: '1767225600.25', label: 'walk' }, '1767225600.25'],
  ['whole Unix seconds', { timestamp: 1_767_225_600 }, '1767225600'],
  ['a date and a time', { day: '2026-01-01', clock: '12:30:05.5' }, '2026-01-01 12:30:05.5'],
])('a log with %s gives the same frames in any column order', { tags: 'slow' }, async ([, addedCells, pcTime]) => {
  const cells = { ...firmwareCells, ...addedCells };
  const names = Object.keys(cells);
  const read = async (order: readonly string[]) => {
    const row = order.map((name) => cells[name]);
    const { frames, counts } = await readAll(piecesOf(Buffer.from(`${[order, row, row].join('\n')}\n`)));
    return JSON.stringify([frames.map((frame) => ({ ...frame, csi: [...frame.csi] })), counts.damaged]);
  };
  const expected = await read(names);
  const [[frame]] = JSON.parse(expected);
  expect([frame.timeUs, frame.details.pcTime]).toEqual([1_500_000_000, pcTime]);
  const index = fc.nat(names.length - 1);
  const oneMoved = fc.tuple(index, index).map(([from, to]) => names.toSpliced(from, 1).toSpliced(to, 0, names[from]!));
  const swapped = fc.tuple(index, index).map(([a, b]) => names.with(a, names[b]!).with(b, names[a]!));
  const shuffled = fc.shuffledSubarray(names, { minLength: names.length });
  await fc.assert(
    fc.asyncProperty(fc.oneof(oneMoved, swapped, shuffled), async (order) => {
      expect(await read(order)).toBe(expected);
    }),
    { numRuns: 200, examples: [[names.toSorted()]] },
  );
});
