/**
 * Plays an operator story on a site whose application writes all the time. After each step, it checks the data without
 * trusting `status`. Whenever `status` claims that a failure is tolerated, it destroys a disk to test the claim.
 */
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { errorText } from '../../../protocol/errors.ts';
import type { HealthReport } from '../../../protocol/health.ts';
import { createClock } from '../../../runtime/clock/clock.ts';
import { createSeededRandom } from '../../../runtime/world/random.ts';
import { type LogLine, Machine } from './machine.ts';
import { Operator } from './operator.ts';
import { Site } from './site.ts';
import type { Story } from './storyPlan.ts';

interface StoryOptions {
  /** The CLI of the release under test. */
  readonly mainFile: string;
  /** The CLI of the release that the site runs until the step `upgrade`. */
  readonly earlierMainFile?: string | undefined;
  /** Selects the disks to destroy. */
  readonly seed?: number;
  readonly onProgress?: (text: string) => void;
  readonly signal?: AbortSignal;
}

const holders = ['alice', 'bob'];
const secret = 'the secret of this story';

/** A failed addition is logged as 0. */
const countsOf = ({ counts }: LogLine): readonly number[] => String(counts).split(' ').map(Number);

/** Waits for new writes through every running validator. A meter that returns a count twice has lost an addition. */
const checkMeters = async ({ site, validators }: Operator): Promise<void> => {
  const runningValidators = validators.filter(({ pid }) => pid !== undefined);
  const writeEveryMeter = async (machine: Machine): Promise<void> => {
    const writtenMeters = new Set<number>();
    // The first round may have begun before the step.
    await machine.next('meters_counted');
    await machine.next('meters_counted', (line) => {
      const counts = countsOf(line);
      for (const [meter, count] of counts.entries()) if (count > 0) writtenMeters.add(meter);
      return writtenMeters.size === counts.length;
    });
  };
  await Promise.all(runningValidators.map(writeEveryMeter));
  const acknowledged = new Set<string>();
  for (const line of site.machines.flatMap((machine) => machine.logged('meters_counted')))
    for (const [meter, count] of countsOf(line).entries()) {
      const addition = `addition ${count} of meter ${meter}`;
      if (count > 0 && acknowledged.has(addition)) throw new Error(`the acknowledged ${addition} was lost`);
      acknowledged.add(addition);
    }
};

const checkTokens = async (operator: Operator): Promise<void> => {
  await operator.insist('mat grant device-1');
};

const checkSecret = async (operator: Operator, backup: string): Promise<void> => {
  for (const holder of holders)
    await operator.insist(`delivery request ${backup} --as ${holder}.key -o ${backup}.${holder}`);
  await operator.insist(`delivery combine ${holders.map((holder) => `${backup}.${holder}`).join(' ')} -o ${backup}`);
  if (readFileSync(join(operator.site.root, backup), 'utf8') !== secret) throw new Error('the secret has changed');
};

/** Checks that `status` claims what the number of validators allows, and then that the claim is true. */
const checkClaim = async (operator: Operator, { tolerance }: HealthReport, victim: Machine): Promise<void> => {
  const { length } = operator.validators;
  if (tolerance?.copies !== Math.min(3, length) || tolerance.failures.storage !== Number(length >= 3))
    throw new Error(`with ${length} validators, status claims ${JSON.stringify(tolerance)}`);
  if (length === 1) {
    const { code, text } = await operator.run(`replace ${victim.name}`);
    if (code === 0 || !text.includes('--accept-loss')) throw new Error(`the only copy was not protected: ${text}`);
    return;
  }
  await operator.destroy(victim);
  if (tolerance.failures.storage) await checkMeters(operator);
  if (tolerance.failures.tokens) await checkTokens(operator);
  if (tolerance.failures.deliveries) await operator.insist('delivery list');
  await operator.perform({ text: '', action: 'replace', name: victim.name, flags: new Map() });
  await operator.settle();
};

const play = async (operator: Operator, story: Story, { onProgress, seed = 1 }: StoryOptions): Promise<number> => {
  const { site } = operator;
  const random = createSeededRandom(seed).fork('disks');
  await site.open(story.validatorCount, '--preset', 'field', '--epoch-duration', '10s');
  for (const machine of site.machines) operator.deploy(machine);
  await checkMeters(operator);
  await operator.settle();
  writeFileSync(join(site.root, 'secret'), secret);
  for (const holder of holders) await operator.insist(`delivery register ${holder} -o ${holder}.key`);
  let claimCount = 0;
  for (const step of story.steps) {
    onProgress?.(step.text);
    const backup = await operator.insist(`delivery create secret --threshold 2 --to ${holders.join()}`);
    await operator.perform(step);
    const report = await operator.settle();
    onProgress?.(`  healthy after ${['one command', ...new Set(operator.followUps)].join(', then ')}`);
    const victim = operator.validators[Math.floor(random.fraction() * operator.validators.length)];
    if (victim !== undefined && operator.isUpgraded && !step.flags.has('unchecked')) {
      onProgress?.(`  testing the claim of status on the disk of ${victim.name}`);
      await checkClaim(operator, report, victim);
      claimCount++;
    }
    await Promise.all([checkMeters(operator), checkTokens(operator), checkSecret(operator, backup)]);
  }
  return claimCount;
};

/**
 * Resolves with the number of claims that were tested.
 * @throws Error for the first loss, false claim or dead end. The site's logs are then preserved.
 */
export const playStory = async (story: Story, options: StoryOptions): Promise<number> => {
  const { earlierMainFile, mainFile, signal } = options;
  const site = new Site(mkdtempSync(join(tmpdir(), 'isochron-story-')), earlierMainFile ?? mainFile, Machine);
  const interrupted = new Promise<never>((_, reject) => signal?.addEventListener('abort', () => reject(signal.reason)));
  const claimCount = await Promise.race([
    play(new Operator(site, createClock(), mainFile, signal), story, options),
    interrupted,
  ])
    .catch((cause: unknown) => {
      throw new Error(`${errorText(cause)}\nLogs: ${site.root}`, { cause });
    })
    .finally(() => site.close());
  rmSync(site.root, { recursive: true, force: true, maxRetries: 5 });
  return claimCount;
};
