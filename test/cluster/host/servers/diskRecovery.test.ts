import { mkdirSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test, vi } from 'vitest';
import { DiskRecovery } from '../../../../cluster/host/servers/diskRecovery.ts';
import { createVirtualClock } from '../../../../runtime/clock/virtualClock.ts';
import { temporaryDirectory } from '../../../support/temporary.ts';

test.each([
  'JetStream out of resources, will be DISABLED',
  "JetStream stream 'STORE > orders' critical write error: no space left on device",
])('after "%s", the server restarts once its store is writable', async (line) => {
  const clock = createVirtualClock();
  const store = join(temporaryDirectory(), 'store');
  const restart = vi.fn();
  const recovery = new DiskRecovery(clock, store, restart);
  recovery.onLogLine(line);
  await clock.advance(60_000);
  expect(restart).not.toHaveBeenCalled();
  mkdirSync(store);
  await clock.advance(60_000);
  recovery.onLogLine('Server is ready');
  await clock.advance(60_000);
  expect(restart).toHaveBeenCalledOnce();
});
