/** Two short operator stories on separate hosts. `test/long/stories.test.ts` has generated and longer ones. */
// @module-tag slow
import { expect, test } from 'vitest';
import { mainFile } from '../support/cli.ts';
import { playStory } from './runner/story.ts';
import { parseStory } from './runner/storyPlan.ts';

test.for(['2: add validator-3', '3: remove validator-1'])(
  'the data survives a destroyed disk after "%s"',
  { tags: ['network-namespaces', 'nats-2-10'], timeout: 600_000 },
  async (story, { signal }) => {
    expect(await playStory(parseStory(story), { mainFile, signal })).toBe(1);
  },
);
