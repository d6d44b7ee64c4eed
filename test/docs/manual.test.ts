/** Checks that the commands, identifiers and links in the manual exist, and that its topics can be found. */

import { existsSync, readdirSync } from 'node:fs';
import { basename, dirname, join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { parseCommandLine } from '../../cli/commandLine.ts';
import { UsageError } from '../../cluster/errors.ts';
import { version } from '../../runtime/version.ts';
import {
  apiPages,
  entryPoints,
  findUndescribedRows,
  listExportedFunctions,
  readExamples,
} from '../../scripts/reference/api.ts';
import { configurationPage } from '../../scripts/reference/configuration.ts';
import { logPage } from '../../scripts/reference/log.ts';
import { subjectsPage } from '../../scripts/reference/subjects.ts';
import { variables } from '../../scripts/reference/variables.ts';
import { blocksOf, generatedPages, pageText, writtenPages } from '../support/pages.ts';
import { isProduct, readRepository, root } from '../support/repository.ts';

const pages = writtenPages();
const sources = readRepository();
const apiReference = generatedPages.filter((page) => page.startsWith('docs/api'));

describe('generated pages', () => {
  it.each([
    ['configuration', configurationPage],
    ['log', logPage],
    ['subjects', subjectsPage],
  ])('docs/%s.md is up to date (npm run docs)', { tags: 'slow' }, (name, generate) => {
    expect(pageText(`docs/${name}.md`)).toBe(generate());
  });

  it('the API reference is up to date, and describes every row (npm run docs)', { tags: 'slow' }, () => {
    const generated = [...apiPages()].map(([name, text]) => [`docs/${name}`, text]);
    expect(Object.fromEntries(apiReference.map((page) => [page, pageText(page)]))).toEqual(
      Object.fromEntries(generated),
    );
  });

  it('a row of the API reference without a description is reported with its type', () => {
    const page = '### Pool\n\n| Member | Description |\n|---|---|\n| `id` |  |\n| `run()` | Runs the job. |\n';
    expect(findUndescribedRows(page)).toEqual(['Pool: `id`']);
  });

  it.each(Object.keys(entryPoints) as (keyof typeof entryPoints)[])(
    'every function of %s has an example',
    (entryPoint) => {
      const shown = readExamples(entryPoint);
      // A function that `isochron` also exports has its example there.
      const elsewhere = entryPoint === 'isochron' ? new Map() : readExamples('isochron');
      expect(listExportedFunctions(entryPoint).filter((name) => !shown.has(name) && !elsewhere.has(name))).toEqual([]);
    },
  );

  it('lists every environment variable that the code reads', () => {
    const read = sources
      .filter((source) => isProduct(source) || source.path.startsWith('scripts/'))
      .flatMap(({ text }) =>
        [...text.matchAll(/\benv\.((?:ISOCHRON|NATS|CHROMIUM|XDG)_\w+)/g)].map(([, name]) => name),
      );
    expect(read.length).toBeGreaterThan(5);
    expect(read.filter((name) => variables[name ?? ''] === undefined)).toEqual([]);
  });
});

interface Command {
  readonly text: string;
  /** True in a shell block. A command quoted in a sentence may omit required arguments. */
  readonly isComplete: boolean;
}

/** Returns the `isochron` commands in a page's shell blocks and inline code. */
const commandsOf = (page: string): readonly Command[] => {
  const shell = blocksOf(page).flatMap(({ language, code }) =>
    language === 'sh' ? code.replaceAll('\\\n', ' ').split('\n') : [],
  );
  const inline = [...pageText(page).matchAll(/(?<!`)`([^`\n]+)`(?!`)/g)].map(([, text = '']) => text);
  const isochronIn = (line: string): readonly string[] =>
    [...line.replace(/ +#.*$/, '').matchAll(/(?<=^|[;&|(] ?|npx |env )isochron( [^;&|)]*)?/g)].map(([found]) =>
      found.trim(),
    );
  return [
    ...shell.flatMap(isochronIn).map((text) => ({ text, isComplete: true })),
    ...inline.flatMap(isochronIn).map((text) => ({ text, isComplete: false })),
  ];
};

/** Splits a command into arguments as a shell would, ignoring any redirection. */
const wordsOf = (command: string): readonly string[] =>
  (command.replace(/ >.*$/, '').match(/(?:'[^']*'|"[^"]*"|[^\s'"])+/g) ?? [])
    .slice(1)
    .map((word) => word.replace(/^'(.*)'$/, '$1').replace(/^"(.*)"$/, '$1'));

/** Returns the usage error for an invalid command. */
const findUsageError = ({ text, isComplete }: Command): string | undefined => {
  const words = wordsOf(text).filter((word) => word !== '…');
  if (words.length === 0) return undefined;
  try {
    parseCommandLine(words);
    return undefined;
  } catch (error) {
    if (!(error instanceof UsageError)) throw error;
    const isAllowedOmission = !isComplete && /missing required|argument missing/.test(error.message);
    return isAllowedOmission ? undefined : `${text}: ${error.message}`;
  }
};

/** Whether a word looks like an identifier, such as `holdDownMs`, `STORE_FULL` or `head_won`. */
const isName = (word: string): boolean => /^[a-z]+(?:[A-Z][a-z]|_[a-z])\w*$|^[A-Z]{3,}_[A-Z_]+$/.test(word);

/** Identifiers that belong to other software, such as XState, Node, OTP and Kubernetes. */
const foreignNames = new Set(
  'createActor getSnapshot getPersistedSnapshot fromPromise fromCallback createMachine spawnChild simple_one_for_one brutal_kill start_child terminate_child restart_child delete_child which_children count_children code_change nexmon_csi sync_interval max_file_store rtl_tcp ERR_PNPM_IGNORED_BUILDS NODE_OPTIONS NODE_DIR NEXT_MANUAL_SIG_HANDLE isMainThread podManagementPolicy publishNotReadyAddresses livenessProbe readinessProbe httpGet periodSeconds timeoutSeconds failureThreshold verifySignatures getRequestListener rawBody proxy_pass CARD_SWALLOWED ADMIN_PROOF_'.split(
    ' ',
  ),
);

it("the command extractor finds the manual's commands", () => {
  expect(pages.flatMap(commandsOf).length).toBeGreaterThan(200);
});

describe.each(pages)('%s', (page) => {
  it('contains only valid commands', () => {
    expect(commandsOf(page).flatMap((command) => findUsageError(command) ?? [])).toEqual([]);
  });

  it('mentions only identifiers that exist', () => {
    const text = pageText(page).replace(/^```(?:js|ts|go|py|json|yaml|ini)[\s\S]*?^```$/gm, '');
    const named = [...text.matchAll(/`([^`\n]+)`/g)].flatMap(([, code = '']) => code.match(/[A-Za-z_]\w+/g) ?? []);
    const missing = new Set(
      named.filter(
        (word) =>
          isName(word) && !foreignNames.has(word) && !sourceWords().has(word.replace(/_(?:count|sum|bucket)$/, '')),
      ),
    );
    expect([...missing]).toEqual([]);
  });

  it('has no broken links', () => {
    expect(brokenLinksOf(page)).toEqual([]);
  });
});

let words: ReadonlySet<string> | undefined;
/** Returns every word in the source code and the generated pages. */
const sourceWords = (): ReadonlySet<string> => {
  words ??= new Set(
    sources
      .filter(({ path }) => !path.endsWith('.md') || generatedPages.includes(path))
      .filter(({ path }) => !path.startsWith('test/') || /^test\/(support|long)\//.test(path))
      .flatMap(({ path, text }) => `${path} ${text}`.match(/[A-Za-z_]\w+/g) ?? []),
  );
  return words;
};

/** Returns a page's explicit anchors, and those that GitHub derives from its headings. */
const anchorsOf = (page: string): ReadonlySet<string> =>
  new Set([
    ...[...pageText(page).matchAll(/<a id="([^"]+)">/g)].map(([, id = '']) => id),
    ...headingsOf(page).map((heading) => heading.replace(/[^\p{L}\p{N}\s_-]/gu, '').replaceAll(' ', '-')),
  ]);

/** Returns a page's headings in lower case. */
const headingsOf = (page: string): readonly string[] =>
  [...proseOf(page).matchAll(/^#+ (.*)$/gm)].map(([, heading = '']) => heading.toLowerCase());

const proseOf = (page: string): string => pageText(page).replace(/^ *```[\s\S]*?^ *```$/gm, '');

/** Returns the relative links whose page or anchor does not exist. */
const brokenLinksOf = (page: string): readonly string[] =>
  [...pageText(page).matchAll(/\]\((?!https?:)([^)#\s]*)(?:#([^)\s]*))?\)/g)]
    .filter(([, path = '', anchor]) => {
      const target = path === '' ? page : join(dirname(page), path);
      if (!existsSync(join(root, target))) return true;
      return anchor !== undefined && target.endsWith('.md') && !anchorsOf(target).has(anchor);
    })
    .map(([link]) => link);

const docs = readdirSync(join(root, 'docs'))
  .filter((name) => name.endsWith('.md'))
  .map((name) => `docs/${name}`);

it.each(['CHANGELOG.md', 'examples/clinic/README.md', ...apiReference])('%s has no broken links', (page) => {
  expect(brokenLinksOf(page)).toEqual([]);
});

it('the index links to every page', () => {
  const index = 'docs/README.md';
  const isListed = (page: string): boolean => pageText(index).includes(`](${basename(page)})`);
  expect(docs.filter((page) => page !== index && !isListed(page))).toEqual([]);
});

it('the README and the changelog state the package version', () => {
  expect(pageText('README.md')).toContain(`version ${version}`);
  expect(headingsOf('CHANGELOG.md')).toContain(version);
});

it('the README leaves the performance figures to the benchmarks', () => {
  const section = /^## Performance$([\s\S]*?)^## /m.exec(pageText('README.md'))?.[1] ?? '';
  expect(section).toContain('(docs/benchmarks.md)');
  expect(section).not.toMatch(/\d/);
});

it('every address that the previous release prints still resolves', () => {
  const printed =
    'captures client configuration delivery durable hardware health identity isolation#forgotten-promises keyed log#reasons-for-which-messages-are-refused machines membership simulation time wire';
  const broken = printed.split(' ').filter((address) => {
    const [name, anchor] = address.split('#');
    const page = `docs/${name}.md`;
    return !docs.includes(page) || (anchor !== undefined && !anchorsOf(page).has(anchor));
  });
  expect(broken).toEqual([]);
});

it('standard search terms appear in headings', () => {
  const terms =
    'at-least-once, authentication, backoff, backpressure, cron, dead letter, deduplication, disaster recovery, docker, drift, environment variable, exactly-once, exit code, failover, fencing, graceful shutdown, heartbeat, holdover, idempotent, kubernetes, leader election, liveness probe, migration, network partition, outbox, passivation, persistence, prometheus, quorum, rate limit, readiness probe, retry, rolling upgrade, rotation, sharding, split brain, systemd, threshold signature, timeout, virtual actor';
  const headings = pages.flatMap(headingsOf).join('\n');
  expect(terms.split(', ').filter((term) => !headings.includes(term))).toEqual([]);
});

it('no guide mentions an earlier version', () => {
  // The upgrade pages and the specifications describe compatibility, and the benchmarks date their figures.
  const isGuide = (page: string): boolean => /^docs\/(?!upgrade|contributing\/|wire\.md|benchmarks\.md)/.test(page);
  const mention = /\b(?:(?:versions?|releases?|Isochron)(?: up to| before)? 0\.\d+|0\.\d+ or (?:earlier|later))\b/gi;
  const mentionsIn = (text: string): readonly string[] => text.match(mention) ?? [];
  expect(mentionsIn('Releases up to 0.6, version 0.9 and 0.3 or earlier wait 0.5 s.')).toHaveLength(3);
  expect(pages.filter(isGuide).flatMap((page) => mentionsIn(pageText(page)).map((text) => `${page}: ${text}`))).toEqual(
    [],
  );
});
