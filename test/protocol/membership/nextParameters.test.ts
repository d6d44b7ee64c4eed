/** What `renew` signs from a directory whose membership is older than that of the nodes. */
import { expect, test } from 'vitest';
import { nextParameterSettings } from '../../../protocol/membership/nextParameters.ts';

type Values = Record<string, unknown>;
const signed = (parameters: Values) => ({
  preset: 'lab',
  parameters: { onlySealedSecrets: true, ...parameters },
  hasBindingParameters: true,
});
const renew = (stored: Values, file: Values, current: Values) =>
  nextParameterSettings({
    action: 'update',
    stored: { settings: signed(stored) },
    file: { preset: 'lab', parameters: file },
    current: signed(current),
  });

test.each<[string, Values, Values, Values, Values]>([
  ['keeps a value that was added elsewhere', {}, {}, { gossipFanout: 2 }, { gossipFanout: 2 }],
  ['does not revive a value that was removed elsewhere', { gossipFanout: 2 }, { gossipFanout: 2 }, {}, {}],
  ['signs a removal', { gossipFanout: 2 }, {}, { gossipFanout: 2, sampleCount: 9 }, { sampleCount: 9 }],
  ['prefers an edit of the same parameter', {}, { gossipFanout: 3 }, { gossipFanout: 2 }, { gossipFanout: 3 }],
  ['ignores a value that repeats the preset', {}, { gossipFanout: 1 }, { gossipFanout: 2 }, { gossipFanout: 2 }],
  ['ignores a computed value', {}, { epochTolerance: 3 }, { matTtlMs: 900 }, { epochTolerance: 3, matTtlMs: 900 }],
])('a renewal %s', (_, stored, file, current, expected) => {
  expect(renew(stored, file, current)).toEqual(signed(expected));
});

test('a renewal refuses an edit that contradicts a newer signed value', () => {
  expect(() => renew({}, { beaconTimeoutMs: 1_500 }, { beaconIntervalMs: 2_000 })).toThrow('beaconIntervalMs');
});
