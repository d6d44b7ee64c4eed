/** How the tour reports steps that fail, in virtual time. */
import { expect, test } from 'vitest';
import { Output } from '../../../cli/output.ts';
import type { TourStep } from '../../../cli/tour/scene.ts';
import { runSteps } from '../../../cli/tour/tour.ts';
import type { OperatorConnection } from '../../../cluster/connect.ts';
import { createVirtualClock } from '../../../runtime/clock/virtualClock.ts';
import { commandContext } from '../../support/commandContext.ts';

const stepOf = (actor: string, run: TourStep['run']): TourStep => ({ actor, title: actor, summary: 'A step.', run });

/** Runs steps that use no cluster. Every command succeeds. */
const play = async (...steps: readonly TourStep[]) => {
  const clock = createVirtualClock();
  const lines: unknown[] = [];
  const commands: string[] = [];
  const stdout = { write: (text: string) => lines.push(JSON.parse(text)) };
  const output = new Output({ stdout, stderr: { write: () => undefined }, json: true, quiet: false, env: {} });
  const runCommand = async (argv: readonly string[]) => {
    commands.push(argv.slice(0, argv.indexOf('--dir')).join(' '));
    return { code: 0, stdout: '', stderr: '' } as const;
  };
  const context = { ...commandContext().context, clock, output, runCommand };
  const failed = runSteps(context, { dir: '/cluster' } as OperatorConnection, steps);
  await clock.advance(3_600_000);
  return { failed: await failed, lines, commands };
};

test('a step whose expectation is never met fails after three attempts, and the tour continues', async () => {
  const { failed, lines } = await play(
    stepOf('election', (scene) => scene.poll<string>('a new leader', async () => undefined)),
    stepOf('beacon', async () => 'It worked.'),
  );
  expect(failed).toEqual(['election']);
  expect(lines).toMatchObject([
    { step: 1, actor: 'election', ok: false, attempts: 3, error: 'did not observe a new leader within 60 s' },
    { step: 2, actor: 'beacon', ok: true, attempts: 1, outcome: 'It worked.' },
  ]);
});

test('a failed attempt repairs what it has disturbed before the step is repeated', async () => {
  const { failed, lines, commands } = await play(
    stepOf('election', async (scene) => {
      const restart = await scene.injectFault(['stop', 'validator-1'], ['start', 'validator-1']);
      await scene.poll('a new leader', async () => scene.attempt === 2);
      await restart();
      return 'It worked.';
    }),
  );
  expect(failed).toEqual([]);
  expect(lines).toMatchObject([{ ok: true, attempts: 2 }]);
  expect(commands).toEqual(['stop validator-1', 'start validator-1', 'stop validator-1', 'start validator-1']);
});
