/** Tests that a receiver identifies the sender of a pilot. */
import { expect, test } from 'vitest';
import { isOwnPilot, pilotSamples } from '../../../hardware/index.ts';
import { findSigner, isSigned, pilotSignature } from '../../../hardware/iq/signature.ts';
import { toHex } from '../../../protocol/bytes.ts';
import { sha256 } from '../../../protocol/crypto.ts';
import { analyse, receive } from '../../support/hardware/reception.ts';

const pattern = sha256(Uint8Array.of(1));
const signatureOf = (node: number) => pilotSignature(pattern, Uint8Array.of(2, 0, 0, 0, node >> 8, node));
const framesOf = async (pilot: Float64Array, snrDb: number) =>
  (await analyse(receive({ pilot, snrDb, offsetHz: 97e3, pilots: 20 }), 2e6, pattern)).frames;

test('the signature is the one that docs/wire.md defines', () => {
  const input = Buffer.concat([Buffer.from('isochron/pilot'), Buffer.from('020000000007', 'hex'), pattern]);
  expect(toHex(signatureOf(7))).toBe(toHex(sha256(input)).slice(0, 26));
});

test.each([4, 30])('at %i dB, a sender is found among 1,000 members', { tags: 'slow' }, async (snrDb) => {
  const members = new Map(Array.from({ length: 1_000 }, (_, node) => [node, signatureOf(node)]));
  const frames = await framesOf(pilotSamples(pattern, signatureOf(617)), snrDb);
  expect(frames.length).toBeGreaterThan(15);
  expect(new Set(frames.map((frame) => isOwnPilot(frame) && findSigner(frame, members)))).toEqual(new Set([617]));
  members.delete(617);
  expect(new Set(frames.map((frame) => findSigner(frame, members)))).toEqual(new Set([undefined]));
});

test.each([4, 30])('at %i dB, a pilot without a signature is recognised as such', { tags: 'slow' }, async (snrDb) => {
  const frames = await framesOf(pilotSamples(pattern), snrDb);
  expect(new Set(frames.map((frame) => isOwnPilot(frame) && !isSigned(frame)))).toEqual(new Set([true]));
});

test('a pilot whose signature is cut off is attributed to no sender', async () => {
  const iq = receive({ pilot: pilotSamples(pattern, signatureOf(1)), pilots: 1 }).subarray(0, 2 * (700 + 760));
  const { frames } = await analyse(iq, 2e6, pattern);
  expect(frames.map((frame) => [isSigned(frame), findSigner(frame, new Map([[1, signatureOf(1)]]))])).toEqual([
    [true, undefined],
  ]);
});
