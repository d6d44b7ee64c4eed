/** Checks that generated stories contain the sequences that a single step cannot test. */
import { expect, test } from 'vitest';
import { generateStory, parseStory } from './runner/storyPlan.ts';

const stories = Array.from({ length: 200 }, (_, index) => generateStory(index + 1, 3));

test('every generated story can be parsed', () => {
  for (const story of stories) expect(() => parseStory(story), story).not.toThrow();
});

test.each([
  ['a second revocation of a validator', /revoke validator.*revoke validator/],
  ['a second revocation of a device', /revoke device.*rebuild.*revoke device/],
  ['a second replacement', /replace.*replace/],
  ['a second rebuild', /rebuild.*rebuild/],
  ['two rebuilds that replace one validator at a time', /singly.*singly/],
  ['such a rebuild after a CA change in a later time', /ahead.*backup.*(hand-over|stolen|revoke validator).*singly/],
])('generated stories contain %s', (_, pattern) => {
  expect(stories.some((story) => pattern.test(story))).toBe(true);
});
