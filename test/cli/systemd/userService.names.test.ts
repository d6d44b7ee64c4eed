/** The names of new units. Choosing one changes nothing, so these tests need no stand-in for systemd. */
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { UserService } from '../../../cli/systemd/userService.ts';
import { commandContext } from '../../support/commandContext.ts';
import { temporaryDirectory } from '../../support/temporary.ts';

test('a second folder with the same name gets its own unit, and the same folder always gets the same one', () => {
  const root = temporaryDirectory();
  const context = { ...commandContext().context, env: { XDG_CONFIG_HOME: root } };
  const nameOf = (path: string) => new UserService(context, { kind: 'folder', directory: join(root, path) }).name;
  expect(nameOf('office/files')).not.toBe(nameOf('family/files'));
  expect(nameOf('office/files')).toBe(nameOf('office/files'));
});
