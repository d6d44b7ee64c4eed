/** Plays every change that affects certificates in a random order, while validators miss some of the changes. */
// @module-tag slow
import { createPrivateKey, X509Certificate } from 'node:crypto';
import { existsSync, rmSync } from 'node:fs';
import fc from 'fast-check';
import { expect, test } from 'vitest';
import { readClusterFiles } from '../../../../cluster/files/clusterFiles.ts';
import { installCertificates } from '../../../../cluster/files/servers/certificateFiles.ts';
import { openAuthority } from '../../../../cluster/files/servers/certificates.ts';
import { saveNewestMembership } from '../../../../cluster/membership/members.ts';
import { createTlsSite, nodeAccepts, plainClientAccepts, type TlsSite } from '../../../support/cluster/tlsSite.ts';

const validators = ['validator-1', 'validator-2'];

interface Story extends TlsSite {
  /** The certificates that the newest `ca.pem` must reject. */
  readonly stolen: string[];
}

const deploy = ({ copy }: Story, name: string): void => copy(`site/nodes/${name}`, name);
const steal = ({ read, stolen }: Story, name: string): void => void stolen.push(read(`${name}/cert.pem`));
const hasCaKey = ({ path }: Story): boolean => existsSync(path('site/keys/ca.key'));

const steps = {
  'replace a stolen validator': async (story, name) => {
    steal(story, name);
    await story.change(`replace ${name} --revoke --accept-loss`);
    deploy(story, name);
  },
  'revoke a validator and add its name again': async (story, name) => {
    steal(story, name);
    await story.change(`membership revoke ${name} --accept-loss`);
    await story.change(`membership add ${name} --role validator`);
    deploy(story, name);
  },
  'move a validator, whose old disk is then stolen': async (story, name) => {
    steal(story, name);
    await story.change(`move ${name} 192.0.2.${story.stolen.length}`);
    deploy(story, name);
    await story.change('mat redeal --revoke');
  },
  'hand over after a theft of the CA key': async (story) => {
    const ca = hasCaKey(story) && { cert: story.read('site/ca.pem'), key: story.read('site/keys/ca.key') };
    if (ca) story.stolen.push(openAuthority(ca).issue('v1.example.com').cert);
    await story.change('membership hand-over');
  },
  'hand over from the first backup': async (story) => {
    await story.change('membership renew');
    const currentMembership = story.membership();
    story.copy('backup', 'site');
    saveNewestMembership({ files: readClusterFiles(story.path('site')), currentMembership });
    await story.change('membership hand-over');
  },
  'renew the certificates and delete the unneeded keys': async ({ change, path }, name) => {
    await change('upgrade --certificates');
    for (const file of ['keys/ca.key', `nodes/${name}/cert.key`]) rmSync(path(`site/${file}`), { force: true });
  },
  'sign as release 0.8 does': async (story) => {
    if (hasCaKey(story)) story.signSettings({ ca: story.read('site/ca.pem'), caKeys: undefined });
  },
} satisfies Record<string, (story: Story, name: string) => Promise<void>>;

const stepNames = Object.keys(steps) as (keyof typeof steps)[];
/** Each story ends by repeating some steps, because a second revocation or hand-over must keep the first one in effect. */
const repeatCount = 2;
const ofLength = (length: number) => ({ minLength: length, maxLength: length });
const choice = fc.record({ name: fc.constantFrom(...validators), absent: fc.subarray(validators) });
const plots = fc.record({
  order: fc
    .tuple(...[stepNames.length, repeatCount].map((length) => fc.shuffledSubarray(stepNames, ofLength(length))))
    .map((rounds) => rounds.flat()),
  choices: fc.array(choice, ofLength(stepNames.length + repeatCount)),
});

const checkValidator = (story: Story, name: string, caFiles: ReadonlySet<string>): void => {
  const { copy, path, read, settings, stolen } = story;
  expect(nodeAccepts(read('site/ca.pem'), read(`${name}/cert.pem`)), 'it is reachable before it catches up').toBe(true);
  copy(name, 'updated');
  installCertificates(path('updated'), name, settings());
  const chain = read('updated/cert.pem');
  expect(new X509Certificate(chain).checkPrivateKey(createPrivateKey(read('updated/cert.key')))).toBe(true);
  for (const caFile of [...caFiles, read('updated/ca.pem')]) expect(plainClientAccepts(caFile, chain)).toBe(true);
  for (const caFile of new Set([read('site/ca.pem'), read('updated/ca.pem')]))
    expect(stolen.filter((certificate) => nodeAccepts(caFile, certificate))).toEqual([]);
};

const holdsInEveryStory = fc.asyncProperty(plots, async ({ choices, order }) => {
  const story: Story = { ...(await createTlsSite()), stolen: [] };
  story.copy('site', 'backup');
  for (const name of validators) deploy(story, name);
  const caFiles = new Set([story.read('site/ca.pem')]);
  for (const [index, { absent, name }] of choices.entries()) {
    await steps[order[index]!](story, name);
    caFiles.add(story.read('site/ca.pem'));
    for (const validator of validators) {
      checkValidator(story, validator, caFiles);
      if (!absent.includes(validator)) story.copy('updated', validator);
    }
  }
});

test('every earlier ca.pem accepts the current servers, and the newest rejects every stolen certificate', () =>
  fc.assert(holdsInEveryStory, { numRuns: 12, endOnFailure: true }));
