/** Each rule that keeps a remote path inside the synced folder. */
import { expect, test } from 'vitest';
import { isWithin, pathProblem } from '../../../replication/messages/paths.ts';

test.each([
  ['', 'is empty'],
  ['/a', 'points outside'],
  ['..', "'..'"],
  ['../a', "'..'"],
  ['a/../../b', "'..'"],
  ['a/..', "'..'"],
  ['./.isochron/a', "'.'"],
  ['a//b', 'empty component'],
  ['a/', 'empty component'],
  ['a\0b', 'not allowed'],
  ['a\ud800', 'not allowed'],
  ['e\u0301', 'NFC'],
  ['.isochron', 'private'],
  ['.isochron/region.json', 'private'],
  ['.ISOCHRON/region.json', 'private'],
])('the path %j is rejected', (path, reason) => {
  expect(pathProblem(path)).toContain(reason);
});

test.each(['a/b', '...', '..a/b..', '.isochron-notes', 'é/😀'])('the path %j is accepted', (path) => {
  expect(pathProblem(path)).toBeUndefined();
});

test.each([
  ['name', 255, '€'.repeat(85)],
  ['path', 4_096, '€€€€€/'.repeat(255).concat('a'.repeat(16))],
])('a %s may have %i bytes', (_, limit, path) => {
  expect(pathProblem(path)).toBeUndefined();
  expect(pathProblem(`${path}a`)).toContain(`longer than ${limit} bytes`);
});

test('a directory contains itself and its descendants, but no sibling with the same prefix', () => {
  expect(['a', 'a/b', 'ab', 'b/a'].filter((path) => isWithin(path, 'a'))).toEqual(['a', 'a/b']);
});
