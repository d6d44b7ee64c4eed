/**
 * `isochron tour`: starts a temporary cluster and shows each of its actors at work. The steps run ordinary commands and
 * check the transitions that the nodes publish, so the tour is also an end-to-end test.
 */
import { createInterface } from 'node:readline';
import { commandText, shellQuote } from '../../cluster/commandText.ts';
import { connectOperator, type OperatorConnection } from '../../cluster/connect.ts';
import { messageOf } from '../../cluster/errors.ts';
import { webUiLine } from '../commands/cluster/upReady.ts';
import type { Context } from '../context.ts';
import { type ExitCode, exitCodes } from '../exitCodes.ts';
import { wrapHanging } from '../render/text.ts';
import { dataSteps } from './dataSteps.ts';
import { identitySteps } from './identitySteps.ts';
import { ledgerSteps } from './ledgerSteps.ts';
import { Scene, type TourLine, type TourStep } from './scene.ts';
import { supervisorStep } from './supervisorStep.ts';
import { timeSteps } from './timeSteps.ts';
import { startTourCluster } from './tourCluster.ts';
import { formatTourLine } from './tourText.ts';

const steps: readonly TourStep[] = [...timeSteps, ...identitySteps, ...ledgerSteps, ...dataSteps, supervisorStep];

/**
 * Maximum attempts per step. An overloaded machine can disrupt a step, for example by causing an unplanned election.
 */
const attemptsMax = 3;
/** Maximum width of prose, because longer lines are hard to read. */
const proseColumnsMax = 100;

export const run = async (context: Context): Promise<ExitCode> => {
  const { output, globals, stdin } = context;
  output.message('Starting a temporary cluster of four validators and one device …');
  const { dir, webUiUrl } = await startTourCluster(context);
  const intro = [
    ...(webUiUrl === null ? [] : [webUiLine(webUiUrl, output, commandText(['viz', '--dir', dir]))]),
    `To try the commands in another terminal: export ISOCHRON_DIR=${shellQuote(dir)}`,
  ].join('\n');
  // With `--json`, stdout is reserved for step results, so the introduction goes to stderr.
  if (output.json) output.message(intro);
  else output.confirmation(undefined, () => intro);
  const connection = await connectOperator({ ...context, globals: { ...globals, dir, nats: undefined }, env: {} });
  const prompt = output.interactive && stdin.isTTY === true && !globals.yes ? createEnterPrompt(context) : undefined;
  const failedActors = await runSteps(context, connection, steps, prompt);
  if (failedActors.length > 0)
    output.warn(`${failedActors.length} of ${steps.length} steps failed: ${failedActors.join(', ')}`);
  else output.message(`\nAll ${steps.length} steps succeeded.`);
  await prompt?.('The cluster is still running. Press Enter to stop and remove it.');
  return failedActors.length === 0 ? exitCodes.ok : exitCodes.failure;
};

type Prompt = (text: string) => Promise<void>;

/** Runs the steps in order, even after a failure. Returns the actors of the steps that failed. */
export const runSteps = async (
  context: Context,
  connection: OperatorConnection,
  tourSteps: readonly TourStep[],
  prompt?: Prompt,
): Promise<readonly string[]> => {
  const { output } = context;
  const failedActors: string[] = [];
  for (const [index, step] of tourSteps.entries()) {
    const { actor, title, summary } = step;
    const heading = `${output.paint('bold', `${index + 1}/${tourSteps.length}  ${title}`)}  ${output.paint('dim', actor)}`;
    const summaryLines = wrapHanging(summary, Math.min(output.width ?? proseColumnsMax, proseColumnsMax), '', '');
    if (!output.json) output.confirmation(undefined, () => ['', heading, ...summaryLines].join('\n'));
    await prompt?.('Press Enter to run this step, or Ctrl-C to quit.');
    const result = await runStep(context, connection, step);
    output.result({ step: index + 1, actor, ...result, summary }, (paint) =>
      result.ok ? `  ${paint('green', `✓ ${result.outcome}`)}` : `  ${paint('red', `✗ ${actor}: ${result.error}`)}`,
    );
    if (!result.ok) failedActors.push(actor);
  }
  return failedActors;
};

const runStep = async (context: Context, connection: OperatorConnection, step: TourStep) => {
  const { clock, output, signal } = context;
  const startMs = clock.elapsed();
  const lines: TourLine[] = [];
  const show = (line: TourLine): void => {
    lines.push(line);
    if (!output.json) output.confirmation(line, (paint) => `  ${formatTourLine(line, paint)}`);
  };
  const summarise = (attempts: number) => ({
    attempts,
    durationMs: Math.round(clock.elapsed() - startMs),
    commands: lines.flatMap((line) => ('command' in line ? line.command : [])),
    observed: lines.filter((line) => 'id' in line),
  });
  for (let attempt = 1; ; attempt++) {
    try {
      const outcome = await new Scene({ context, connection, show, attempt }).play(step);
      return { ok: true as const, outcome, ...summarise(attempt) };
    } catch (error) {
      signal.throwIfAborted();
      if (attempt === attemptsMax) return { ok: false as const, error: messageOf(error), ...summarise(attempt) };
      output.warn(`${step.actor}: ${messageOf(error)}; repeating the step`);
    }
  }
};

/**
 * Creates a prompt that waits for Enter, or returns immediately once stdin has ended. The terminal stays in line mode,
 * so that Ctrl-C still sends a signal.
 */
const createEnterPrompt = ({ stdin, output, onExit }: Context): Prompt => {
  const input = createInterface({ input: stdin, terminal: false });
  onExit(() => input.close());
  const lines = input[Symbol.asyncIterator]();
  return async (text) => {
    output.write(output.paint('dim', text));
    const { done } = await lines.next();
    // Erases the prompt. Enter has moved the cursor to the line below it.
    output.write(`${done === true ? '' : '\u001b[A'}\r\u001b[K`);
  };
};
