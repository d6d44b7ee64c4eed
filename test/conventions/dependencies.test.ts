/** Checks the dependency policy of docs/contributing/dependencies.md. */
import { readFileSync } from 'node:fs';
import { expect, test } from 'vitest';

const { dependencies, bundleDependencies, peerDependencies } = JSON.parse(readFileSync('package.json', 'utf8'));

test('only the compiled-in nats.js packages have exact versions', () => {
  const exact = Object.keys(dependencies).filter((name) => !dependencies[name].startsWith('^'));
  expect(exact).toEqual(['@nats-io/jetstream', '@nats-io/kv', 'nats']);
});

test('there are no bundleDependencies, which pnpm omits when it installs from git', () => {
  expect(bundleDependencies).toBeUndefined();
});

test.each(['xstate', '@opentelemetry/api'])('%s is only a peer dependency, so that users have one copy', (name) => {
  expect([name in peerDependencies, name in dependencies]).toEqual([true, false]);
});
