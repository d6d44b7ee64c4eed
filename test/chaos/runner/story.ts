/**
 * Plays an operator story on a site whose application writes all the time. After each step, it checks the data without
 * trusting `status`. Whenever `status` claims that a failure is tolerated, it destroys a disk to test the claim.
 */
import { type KeyObject, X509Certificate } from 'node:crypto';
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { askService } from '../../../client/service.ts';
import { equalBytes } from '../../../protocol/crypto.ts';
import { errorText } from '../../../protocol/errors.ts';
import type { HealthReport } from '../../../protocol/health.ts';
import { macText } from '../../../protocol/identity/identity.ts';
import { createClock } from '../../../runtime/clock/clock.ts';
import { createSeededRandom } from '../../../runtime/world/random.ts';
import { until } from '../../support/until.ts';
import { Machine } from './machine.ts';
import { holders, Operator } from './operator.ts';
import { Site } from './site.ts';
import { CentralServer } from './storyCentral.ts';
import { Disaster } from './storyDisaster.ts';
import { membershipIn } from './storyFiles.ts';
import { Meters } from './storyMeters.ts';
import { type Story, testsClaim } from './storyPlan.ts';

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

const secret = 'the secret of this story';
const clusterOffsetMs = 2 * 3_600_000;

/** Applications find the validators through their node's file, so every node must have saved the membership. */
const checkSavedMemberships = async ({ dir, isUpgraded, members, site }: Operator): Promise<void> => {
  const { hash } = membershipIn(dir);
  for (const name of isUpgraded ? members : [])
    await until(
      `${name} to save the membership`,
      () => equalBytes(membershipIn(site.machine(name).dir).hash, hash) || undefined,
    );
};

const readCaKey = ({ dir }: Operator): KeyObject => new X509Certificate(readFileSync(join(dir, 'ca.pem'))).publicKey;

const checkTokens = async (operator: Operator): Promise<void> => {
  await operator.insist(`mat grant ${operator.members.has('device-1') ? 'device-1' : '00112233445566778899aabb'}`);
};

/** Every running device must get a token in the way in which its application does. */
const checkDeviceTokens = async ({ dir, members, site }: Operator): Promise<void> => {
  for (const { mac, name, role } of membershipIn(dir).members) {
    if (role !== 'device' || !members.has(name)) continue;
    const nodeDir = site.machine(name).dir;
    await until(`a token for ${name}`, async () => {
      const { epoch } = await askService(nodeDir, 'get_current_epoch', {});
      const keys = await askService(nodeDir, 'generate_or_get_key_material', { deviceMac: macText(mac), epoch });
      return askService(nodeDir, 'issue_mat_token', keys);
    });
  }
};

const checkSecret = async (operator: Operator, backup: string): Promise<void> => {
  for (const holder of holders)
    await operator.insist(`delivery request ${backup} --as ${holder}.key -o ${backup}.${holder}`);
  await operator.insist(`delivery combine ${holders.map((holder) => `${backup}.${holder}`).join(' ')} -o ${backup}`);
  if (readFileSync(join(operator.site.root, backup), 'utf8') !== secret) throw new Error('the secret has changed');
};

/** Checks that `status` claims what the number of validators allows, and then that the claim is true. */
const checkClaim = async (
  operator: Operator,
  meters: Meters,
  { tolerance }: HealthReport,
  victim: Machine,
): Promise<void> => {
  const { length } = operator.validators;
  if (tolerance?.copies !== Math.min(3, length) || tolerance.failures.storage !== Number(length >= 3))
    throw new Error(`with ${length} validators, status claims ${JSON.stringify(tolerance)}`);
  if (length === 1) {
    const { code, text } = await operator.run(`replace ${victim.name}`);
    if (code === 0 || !text.includes('--accept-loss')) throw new Error(`the only copy was not protected: ${text}`);
    return;
  }
  await operator.destroy(victim);
  if (tolerance.failures.storage) await meters.check();
  if (tolerance.failures.tokens) await checkTokens(operator);
  if (tolerance.failures.deliveries) await operator.insist('delivery status');
  await operator.perform({ text: '', action: 'replace', name: victim.name, flags: new Map() });
  await operator.settle();
};

/** The cluster takes its time from the machines. It is created in the past, because that time must follow its genesis. */
const openSite = async (site: Site, { steps, validatorCount }: Story): Promise<void> => {
  const hasStep = (wanted: string): number => Number(steps.some(({ action }) => action === wanted));
  site.machinesAheadMs = (hasStep('ahead') - hasStep('behind')) * clusterOffsetMs;
  site.workstationAheadMs = -2 * clusterOffsetMs;
  await site.open(validatorCount, '--preset', 'field', '--epoch-duration', '10s');
  site.workstationAheadMs = 0;
};

/** A story on a single server has no redundancy to claim, so it checks only that every device keeps getting tokens. */
const playCentral = async (operator: Operator, story: Story, { onProgress }: StoryOptions): Promise<number> => {
  const server = new CentralServer(operator);
  await server.open(story.validatorCount);
  for (const step of story.steps) {
    onProgress?.(step.text);
    await server.perform(step, () => checkDeviceTokens(operator));
    await checkDeviceTokens(operator);
  }
  return 0;
};

const play = async (operator: Operator, story: Story, { onProgress, seed = 1 }: StoryOptions): Promise<number> => {
  const { site } = operator;
  const random = createSeededRandom(seed).fork('disks');
  const meters = new Meters(operator);
  const disaster = new Disaster(operator, meters);
  await openSite(site, story);
  for (const machine of site.machines) operator.deploy(machine);
  await meters.check();
  await operator.settle();
  writeFileSync(join(site.root, 'secret'), secret);
  for (const holder of holders) await operator.insist(`delivery register ${holder} -o ${holder}.key`);
  const shareSecret = () => operator.insist(`delivery create secret --threshold 2 --to ${holders.join()}`);
  // A validator backs up its deliveries only once a day, so each rebuild recovers a secret from the beginning.
  const rebuildCount = story.steps.filter(({ action }) => action === 'rebuild').length;
  const earlySecrets = await Promise.all(Array.from({ length: rebuildCount }, shareSecret));
  let claimCount = 0;
  let caChangeCount = 0;
  for (const step of story.steps) {
    onProgress?.(step.text);
    operator.followUps.length = 0;
    if (step.action === 'ahead' || step.action === 'behind') continue;
    if (step.action === 'backup' || step.action === 'away' || step.action === 'off') {
      await (step.action === 'backup' ? disaster.backUp() : operator.perform(step));
      continue;
    }
    const caKey = readCaKey(operator);
    const backup = (step.action === 'rebuild' ? earlySecrets.pop() : undefined) ?? (await shareSecret());
    await (step.action === 'rebuild' ? disaster.rebuild(step) : operator.perform(step));
    const report = await operator.settle();
    if (!readCaKey(operator).equals(caKey)) caChangeCount++;
    onProgress?.(`  healthy after ${['one command', ...new Set(operator.followUps)].join(', then ')}`);
    const victim = operator.validators[Math.floor(random.fraction() * operator.validators.length)];
    if (victim !== undefined && operator.isUpgraded && testsClaim(step)) {
      onProgress?.(`  testing the claim of status on the disk of ${victim.name}`);
      await checkClaim(operator, meters, report, victim);
      claimCount++;
    }
    await Promise.all([
      meters.check(),
      checkTokens(operator),
      checkDeviceTokens(operator),
      checkSecret(operator, backup),
      checkSavedMemberships(operator),
    ]);
  }
  onProgress?.(`steps: ${story.steps.length}, rebuilds: ${rebuildCount}, CA changes: ${caChangeCount}`);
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
  const playSteps = story.steps[0]?.action === 'central' ? playCentral : play;
  const claimCount = await Promise.race([
    playSteps(new Operator(site, createClock(), mainFile, signal), story, options),
    interrupted,
  ])
    .catch((cause: unknown) => {
      throw new Error(`${errorText(cause)}\nLogs: ${site.root}`, { cause });
    })
    .finally(() => site.close());
  rmSync(site.root, { recursive: true, force: true, maxRetries: 5 });
  return claimCount;
};
