/** Tests that both ends of a simulated link agree on channel bits, and that an attacker does not (docs/hardware.md). */
import fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { createChannel } from '../../../hardware/channel.ts';
import {
  type AgreementContext,
  type AgreementParty,
  replyToSubcarrierOffer,
  createSubcarrierOffer,
  recoverBits,
  createSketchMessage,
} from '../../../protocol/radio/agreement.ts';
import type { LinkVector } from '../../../protocol/radio/history.ts';
import { agree, codeOf, endOf, fabricateMeasurements, linkSecret, listen, terms, windowsOf } from '../../support/servers/link.ts';

const random = (length: number): Uint8Array => new Uint8Array(length).fill(3);

/** Measures four windows of a channel at both ends. */
const four = (channel = createChannel({ seed: 4 })) => {
  const all = [0, 1, 2, 3].map((window) => windowsOf(channel, window * 1_000, window));
  return { device: endOf(all.map(({ device }) => device)), validator: endOf(all.map(({ validator }) => validator)) };
};

describe('two ends of one channel', () => {
  it('agree in 99% of windows at 20 dB, and an eavesdropper learns no more than the estimate allows', {
    tags: 'slow',
  }, () => {
    const { agreed, listeners } = listen(7, 300, [0.5, 0.95]);
    expect(agreed).toBeGreaterThanOrEqual(297);
    for (const { heard, corrected: mended, statedBits, leakBits, keys } of listeners) {
      expect(heard / agreed).toBeLessThanOrEqual(2 ** -statedBits);
      expect(mended / agreed).toBeLessThanOrEqual(2 ** (leakBits - statedBits));
      expect(keys).toBe(0);
    }
  });

  it('combine the bits of all windows that both have', () => {
    const { device, validator } = four();
    const { answer, device: bits, validator: same } = agree(device, endOf(validator.windows.slice(1)));
    expect(answer.windows.map(({ window }) => window)).toEqual([1, 2, 3]);
    expect(bits).toEqual(same);
    expect(bits.count).toBeGreaterThan(agree(endOf(device.windows.slice(1, 2)), validator).device.count);
  });

  it('use all places if the radio has fewer than the configuration selects', () => {
    const { device, validator } = four(createChannel({ seed: 4, validatorAntennas: 1 }));
    const { answer, device: bits, validator: same } = agree(device, validator);
    expect(answer.mask).toHaveLength((4 * 52) / 8);
    expect(bits).toEqual(same);
  });

  it('may have different numbers of antennas', () => {
    const { device, validator } = four(createChannel({ seed: 4, deviceAntennas: 3, validatorAntennas: 2 }));
    expect(agree(device, validator).device).toEqual(agree(device, validator).validator);
  });
});

describe('ends that receive with several antennas and send one stream', () => {
  it.each([
    [3, 3],
    [3, 1],
    [1, 2],
  ])('agree on their common antenna pairs with %i and %i antennas', (deviceAntennas, validatorAntennas) => {
    const channel = createChannel({ seed: 4, deviceAntennas, validatorAntennas, streams: 1 });
    const windows = Array.from({ length: 80 }, (_, window) => windowsOf(channel, window * 1_000, window));
    let agreed = 0;
    for (let at = 0; at < windows.length; at += 4) {
      const some = windows.slice(at, at + 4);
      const ends = [endOf(some.map(({ device }) => device)), endOf(some.map(({ validator }) => validator))] as const;
      if (codeOf(() => agree(...ends)) === undefined) agreed++;
    }
    expect(agreed).toBeGreaterThanOrEqual(19);
  });
});

describe('ends that do not share a channel', () => {
  it('pass at most 1% of single windows by chance, and never four together', () => {
    const channel = createChannel({ seed: 5, isReciprocal: false });
    const all = Array.from({ length: 400 }, (_, window) => windowsOf(channel, window * 1_000, window));
    const passed = all.filter(
      ({ device, validator }) => codeOf(() => agree(endOf([device]), endOf([validator]))) === undefined,
    );
    expect(passed.length).toBeLessThanOrEqual(4);
    for (let at = 0; at < all.length; at += 4) {
      const some = all.slice(at, at + 4);
      const ends = [endOf(some.map(({ device }) => device)), endOf(some.map(({ validator }) => validator))] as const;
      expect(['NOT_RECIPROCAL', 'TOO_FEW_BITS']).toContain(codeOf(() => agree(...ends)));
    }
  });

  it('get TOO_FEW_PLACES if one has lost an antenna or both measure too few places', () => {
    const { device, validator } = four();
    const first =
      (places: number) =>
      ({ usable, ...window }: LinkVector): LinkVector => ({
        ...window,
        usable: usable.map((bit, place) => (place < places ? bit : 0)),
      });
    expect(codeOf(() => agree(device, endOf(validator.windows.map(first(52)))))).toBe('TOO_FEW_PLACES');
    expect(codeOf(() => agree(endOf(device.windows.map(first(52))), validator))).toBe('TOO_FEW_PLACES');
    const [few, asFew] = [device, validator].map(({ windows }) => endOf(windows.map(first(23))));
    expect(codeOf(() => agree(few ?? device, asFew ?? validator))).toBe('TOO_FEW_PLACES');
  });

  it('are rejected if one keeps only the bits that are easy to guess', () => {
    const { validator } = four();
    const mean = (values: Float32Array): number => values.reduce((sum, value) => sum + value, 0) / values.length;
    const keeping = (places: number) =>
      endOf(
        validator.windows.map(({ values, ...window }) => ({
          ...window,
          values: values.map((value, place) => (place < places ? value : mean(values))),
        })),
      );
    expect(codeOf(() => agree(keeping(104), validator))).toBeUndefined();
    expect(codeOf(() => agree(keeping(40), validator))).toBe('NOT_RECIPROCAL');
  });
});

describe('a distant attacker who has the link secret', () => {
  it.each([
    [1, 0.1],
    [2, 0.01],
  ])(
    'rarely guesses the bits of a validator with %i antennas, despite knowing its masks',
    { tags: 'slow' },
    (validatorAntennas, share) => {
      const channel = createChannel({ seed: 3, validatorAntennas });
      const guesses = 200;
      const right = Array.from({ length: guesses }, (_, guess) => {
        const all = [0, 1, 2].map((window) => windowsOf(channel, (3 * guess + window) * 1_000, window));
        const [device, validator] = [endOf(all.map((one) => one.device)), endOf(all.map((one) => one.validator))];
        const offer = createSubcarrierOffer(device);
        const answer = replyToSubcarrierOffer(validator, offer);
        return codeOf(() => recoverBits(validator, createSketchMessage(fabricateMeasurements(device, answer), offer, answer, random).sketch));
      }).filter((code) => code === undefined).length;
      expect(right / guesses).toBeLessThan(share);
    },
  );
});

describe('an agreement message', () => {
  const { device, validator } = four();
  const offer = createSubcarrierOffer(device);
  const answer = replyToSubcarrierOffer(validator, offer);
  const { sketch } = createSketchMessage(device, offer, answer, random);

  /** Yields a copy of the message for each possible single-bit flip. */
  const flipped = function* <M extends object>(message: M): Generator<M> {
    for (const [field, bytes] of Object.entries(message)) {
      if (!(bytes instanceof Uint8Array)) continue;
      for (let bit = 0; bit < 8 * bytes.length; bit++) {
        const changed = bytes.slice();
        changed[bit >> 3] = (changed[bit >> 3] ?? 0) ^ (1 << (bit & 7));
        yield { ...message, [field]: changed };
      }
    }
  };

  it('is rejected if any bit is flipped', () => {
    let tried = 0;
    const refuses = (run: () => unknown) => {
      tried++;
      if (codeOf(run) !== 'HELPER_FORGED') throw new Error(`a turned bit passed: ${tried}`);
    };
    for (const one of flipped(offer)) refuses(() => replyToSubcarrierOffer(validator, one));
    for (const one of flipped(answer)) refuses(() => createSketchMessage(device, offer, one, random));
    for (const one of flipped(sketch)) refuses(() => recoverBits(validator, one));
    expect(tried).toBeGreaterThan(1_900);
    const other = { ...sketch, windows: sketch.windows.map(({ epoch, window }) => ({ epoch, window: window + 1 })) };
    expect(codeOf(() => recoverBits(validator, other))).toBe('HELPER_FORGED');
  });

  it('is rejected for another epoch, nonce, link, configuration or cluster, or if it is reflected', () => {
    const others: readonly Partial<AgreementContext>[] = [
      { epoch: 8 },
      { nonce: new Uint8Array(16) },
      { planDigest: new Uint8Array(32) },
      { domain: 'field' },
      { deviceMac: terms.validatorMac, validatorMac: terms.deviceMac },
    ];
    const ends: readonly Partial<AgreementParty>[] = [
      ...others.map((other) => ({ terms: { ...terms, ...other } })),
      { linkSecret: linkSecret.map((byte) => byte + 1) },
    ];
    for (const change of ends) {
      const end = endOf(validator.windows, change);
      expect(codeOf(() => replyToSubcarrierOffer(end, offer))).toBe('HELPER_FORGED');
      expect(codeOf(() => recoverBits(end, sketch))).toBe('HELPER_FORGED');
    }
    expect(codeOf(() => createSketchMessage(device, { ...offer, mac: random(32) }, answer, random))).toBe('HELPER_FORGED');
  });

  it('with arbitrary content causes an agreement error', () => {
    const bytes = fc.uint8Array({ maxLength: 40 });
    const windows = fc.array(fc.record({ epoch: fc.nat(8), window: fc.nat(5) }), { maxLength: 4 });
    fc.assert(
      fc.property(
        fc.record({ windows, usable: bytes, mask: bytes, helper: bytes, proof: bytes, mac: bytes }),
        (any) => {
          expect(codeOf(() => recoverBits(validator, any))).toBeDefined();
          expect(codeOf(() => replyToSubcarrierOffer(validator, any))).toBeDefined();
          expect(codeOf(() => createSketchMessage(device, offer, any, random))).toBeDefined();
        },
      ),
    );
  });

  it('with duplicate or unmeasured windows is rejected, even from a member', () => {
    const [first] = device.windows;
    const twice = endOf(first === undefined ? [] : [first, first]);
    expect(codeOf(() => agree(twice, validator))).toBe('WINDOW_UNKNOWN');
    expect(codeOf(() => agree(device, endOf([])))).toBe('WINDOW_UNKNOWN');
    expect(codeOf(() => agree(endOf([]), validator))).toBe('NO_WINDOW');
  });
});
