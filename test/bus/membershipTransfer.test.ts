/** A membership download completes on any working link, without sending much twice or blocking the link. */
import fc from 'fast-check';
import { expect, test } from 'vitest';
import { downloadMembership, type TransferProgress } from '../../bus/membershipTransfer.ts';
import { MemoryHub } from '../../bus/memory.ts';
import { type VerbRequest, verbs } from '../../protocol/verbs.ts';
import { createVirtualClock } from '../../runtime/clock/virtualClock.ts';
import { createSeededRandom } from '../../runtime/world/random.ts';
import { perfectNetwork, VirtualNetwork } from '../../simulation/network.ts';

const size = 60_000;
const envelopeOf = (digit: string) => ({ payload: digit.repeat(size) });

const setUp = (kbit: number, delayMs = 0, lostReply = -1) => {
  const clock = createVirtualClock();
  const random = createSeededRandom(1);
  const network = new VirtualNetwork(random, { ...perfectNetwork, delayMs }, () => clock.elapsed());
  network.throttle('device-1', kbit);
  const delaysMs: number[] = [];
  const hub = new MemoryHub({ clock, link: network.link, tap: (_, delays) => delaysMs.push(...delays) });
  const connect = (node: string) => hub.connect({ cluster: 'lab', node, clock, random, verbs });
  const source = { digit: '1', requests: 0, sentChars: 0 };
  connect('validator-1').answer('membership.get', ({ payload }) => {
    if (source.requests++ === lostReply) return new Promise(() => {});
    const { offset, length } = (payload as VerbRequest<'membership.get'>).range!;
    const fullText = JSON.stringify(envelopeOf(source.digit));
    const text = fullText.slice(offset, offset + length);
    source.sentChars += text.length;
    return {
      envelope: null,
      piece: { node: 'validator-1', hash: source.digit.repeat(64), totalLength: fullText.length, text },
    };
  });
  const bus = connect('device-1');
  const download = async (progress?: TransferProgress) => {
    const result = downloadMembership({ bus, clock }, 'validator-1', progress).catch((error: unknown) => error);
    await clock.advance(600_000);
    return result;
  };
  return { clock, delaysMs, download, network, source };
};

test('a download survives a lost reply at any rate and delay, and never occupies the link for long', async () => {
  const links = fc.tuple(fc.constantFrom(9.6, 20, 64, 1_000, 100_000), fc.nat(800), fc.nat(10));
  const property = fc.asyncProperty(links, async ([kbit, delayMs, lostReply]) => {
    const { delaysMs, download, source } = setUp(kbit, delayMs, lostReply);
    expect(await download()).toEqual(envelopeOf('1'));
    expect(source.sentChars).toBeLessThan(1.01 * size);
    expect(Math.max(...delaysMs) - delayMs).toBeLessThan(2_000);
  });
  await fc.assert(property, { numRuns: 15 });
});

test('a download fails when it stops making progress, and the next one resumes it', async () => {
  const { clock, download, network, source } = setUp(9.6);
  const progress = {};
  clock.after(40_000, () => network.partition(['validator-1'], ['device-1']));
  expect(await download(progress)).toMatchObject({ code: 'ASK_TIMEOUT' });
  network.heal();
  expect(await download(progress)).toEqual(envelopeOf('1'));
  expect(source.sentChars).toBeLessThan(1.1 * size);
});

test('pieces of two versions are never mixed', async () => {
  const { clock, download, source } = setUp(64);
  clock.after(3_000, () => {
    source.digit = '2';
  });
  expect(await download()).toEqual(envelopeOf('2'));
});

test('a reply that makes no progress is rejected', async () => {
  const piece = { node: 'validator-1', hash: '1'.repeat(64), totalLength: size, text: '' };
  const link = { bus: { ask: async () => ({ envelope: null, piece }) }, clock: createVirtualClock() };
  await expect(downloadMembership(link, 'validator-1')).rejects.toMatchObject({ code: 'REPLY_INVALID' });
});
