/** Tests `capture --keys` with simulated recordings from both ends of a link. */
// @module-tag slow
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { FrameArrays } from '../../../cli/capture/arrays.ts';
import { run } from '../../../cli/commands/capture.ts';
import { type ChannelEnd, createChannel } from '../../../hardware/channel.ts';
import { argumentsOf, commandContext } from '../../support/commandContext.ts';
import { temporaryDirectory } from '../../support/temporary.ts';

const frameMs = 25;
const seconds = 24;

/** @param lateMs how much later this recording started */
const record = (end: ChannelEnd, lateMs: number, path: string): string => {
  const arrays = new FrameArrays(false);
  for (let at = 0; at < seconds * 1_000; at += frameMs) {
    const frame = end.frameAt(lateMs + at);
    arrays.add({ ...frame, timeUs: at * 1_000 });
  }
  arrays.write(path, 'npz');
  return path;
};

const keysOf = async (device: ChannelEnd, validator: ChannelEnd) => {
  const folder = temporaryDirectory();
  const source = record(device, 0, join(folder, 'device.npz'));
  const more = [record(validator, 1_200, join(folder, 'validator.npz'))];
  const command = commandContext({ isTerminal: false, json: true });
  const code = await run(command.context, argumentsOf('capture', { source, more, keys: true }));
  return { code, keys: JSON.parse(command.terminal.frames.join('')).keys };
};

it('both ends of a link agree even though one recording started later', async () => {
  const { device, validator } = createChannel({ seed: 5 });
  const { code, keys } = await keysOf(device, validator);
  expect(code).toBe(0);
  expect(keys.shiftSeconds).toBeCloseTo(-1.2, 1);
  expect(keys.isShiftEstimated).toBe(true);
  expect(keys.agreed).toBeGreaterThan(0.9 * keys.agreements);
  expect(keys.freshBits).toBeGreaterThan(0.5);
});

it('different links share no keys, and a static channel has no fresh bits', async () => {
  const apart = await keysOf(createChannel({ seed: 5 }).device, createChannel({ seed: 6 }).validator);
  expect([apart.code, apart.keys.agreed]).toEqual([1, 0]);
  expect(apart.keys).toMatchObject({ shiftSeconds: 0, isShiftEstimated: false });
  const { device, validator } = createChannel({ seed: 7, dopplerHz: 0 });
  const still = await keysOf(device, validator);
  expect(still.code).toBe(1);
  expect(still.keys.freshBits).toBeLessThan(0.5);
  expect(still.keys).toMatchObject({ shiftSeconds: 0, isShiftEstimated: false, hasTooLittleBandwidth: false });
});
