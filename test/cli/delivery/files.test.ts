/** A holder confirms a share once it is saved, so the file must be durable by then. */
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { writeSecret } from '../../../cli/delivery/files.ts';
import { watchFolderFlushes } from '../../support/faults/flushedFolders.ts';
import { temporaryDirectory } from '../../support/temporary.ts';

test('a saved share survives a power cut', () => {
  const folder = temporaryDirectory();
  const durableNames = watchFolderFlushes();
  writeSecret(join(folder, 'first.share'), 'first');
  expect(durableNames(folder)).toEqual(['first.share']);
  writeSecret(join(folder, 'second.share'), 'second');
  expect(durableNames(folder)).toEqual(['first.share', 'second.share']);
});
