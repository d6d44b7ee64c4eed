/** Operator stories on separate hosts (docs/contributing/chaos.md). `ISOCHRON_SEED` selects other generated ones. */
import { describe, expect, test } from 'vitest';
import { playStory } from '../chaos/runner/story.ts';
import { generateCentralStory, generateStory, parseStory, testsClaim } from '../chaos/runner/storyPlan.ts';
import { mainFile } from '../support/cli.ts';
import { buildRelease, previousRelease } from '../support/release.ts';
import { scaled } from './scale.ts';

const firstSeed = Number(process.env.ISOCHRON_SEED ?? 1);
const seeds = Array.from({ length: scaled(2) }, (_, index) => firstSeed + index);

describe('no data is lost', { tags: ['network-namespaces', 'nats-2-10'] }, () => {
  test.each([
    '2: add validator-3; add validator-4; add validator-5; remove validator-1; remove validator-2',
    '2: revoke validator-1; reboot; add validator-1',
    '2: replace validator-1 inplace',
  ])('in the story "%s"', async (text) => {
    const story = parseStory(text);
    expect(await playStory(story, { mainFile })).toBe(story.steps.length);
  });

  test.each([
    '2: behind; off device-1 long; add validator-3 unchecked; return device-1 boot=1970',
    '2: ahead; backup; hand-over unchecked; rebuild blind inplace unchecked',
    '2: ahead; hand-over unchecked; backup; hand-over unchecked; rebuild singly inplace unchecked; rebuild singly inplace unchecked',
  ])('and no device is stranded in the story "%s"', async (text) => {
    expect(await playStory(parseStory(text), { mainFile })).toBe(0);
  });

  test.each(seeds)('in the story of seed %i', async (seed) => {
    const story = parseStory(generateStory(seed, 3));
    expect(await playStory(story, { mainFile, seed })).toBe(story.steps.filter(testsClaim).length);
  });

  test.each(seeds)(
    'and no wrong date locks a node out in the single-server story of seed %i',
    { tags: 'openssl' },
    async (seed) => {
      expect(await playStory(parseStory(generateCentralStory(seed, 3)), { mainFile })).toBe(0);
    },
  );

  test.each([
    '2: add validator-3; upgrade',
    '2: upgrade unchecked; rollback; upgrade unchecked; remove validator-1',
    '3: add validator-4; remove validator-1; add validator-5; remove validator-2; upgrade',
  ])('when the previous release is upgraded in the story "%s"', async (text) => {
    expect(await playStory(parseStory(text), { mainFile, earlierMainFile: buildRelease(previousRelease.commit) })).toBe(
      1,
    );
  });
});
