/** Replaces the processes of an application with those of 0.7 and of this version, in both directions and under load. */
import { test } from 'vitest';
import { MixedDeployment } from '../support/durable/mixedDeployment.ts';

test('a deployment with 0.7 loses and repeats no request, timer or outbox event', { tags: 'git-history' }, async () => {
  const deployment = await MixedDeployment.start('042908c80');
  await deployment.replaceProcesses();
  await deployment.expectCompleteJournals();
});
