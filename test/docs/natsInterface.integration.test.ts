/** Runs the recipes of the guide to the NATS interface against a real cluster, with the Go client. */
// @module-tag slow
import { beforeAll, onTestFinished, test, vi } from 'vitest';
import { goPath } from '../support/runner/prerequisites.ts';
import { runPage } from '../support/runPage.ts';
import { requireNatsServer } from '../support/servers/natsServer.ts';
import { temporaryDirectory } from '../support/temporary.ts';

beforeAll(requireNatsServer);

test('the recipes print what the guide says', { tags: ['go', 'go-nats'] }, async () => {
  for (const [name, value] of Object.entries({ GO111MODULE: 'off', GOPATH: goPath, CGO_ENABLED: '0' }))
    vi.stubEnv(name, value);
  onTestFinished(() => void vi.unstubAllEnvs());
  await runPage('docs/nats-interface.md', temporaryDirectory());
});
