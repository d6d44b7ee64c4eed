/**
 * Prints the line count of each folder and feature, compared with the last release. `npm run check` runs it last.
 * `--release` saves the current counts as the new baseline.
 */
import { readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';

const root = fileURLToPath(new URL('..', import.meta.url));
const releasedFile = join(root, 'test/house/released.json');
const folders =
  'actors bench bus chaos cli client cluster examples hardware machines protocol replication runtime scripts simulation storage test visualizer'.split(
    ' ',
  );
/** A feature spans several folders. */
const features = {
  'keyed actors, jobs': /^runtime\/(durable|jobs)\//,
  deliveries: /\/delivery\//,
  folders: /^replication\//,
  ledger: /\/ledger\//,
  membership: /\/membership/,
  'web UI': /^(visualizer|cluster\/console|runtime\/observability\/inspect)\//,
  radio: /^(hardware|(actors|protocol)\/radio|cli\/capture)\//,
  'time, keys, tokens': /\/(time|identity|tokens)\//,
};

const sizeOf = (path) => readFileSync(join(root, path), 'utf8').split('\n').length - 1;
const files = folders.flatMap((folder) =>
  readdirSync(join(root, folder), { recursive: true, withFileTypes: true })
    .filter(
      (entry) =>
        entry.isFile() && /\.(ts|mjs|svelte|css)$/.test(entry.name) && !entry.parentPath.includes('node_modules'),
    )
    .map((entry) => join(entry.parentPath, entry.name).slice(root.length)),
);
const isTest = (path) => /(^|\/)test\//.test(path);

const current = {};
const add = (name, lines) => {
  current[name] = (current[name] ?? 0) + lines;
};
for (const path of files) {
  const lines = sizeOf(path);
  add(isTest(path) ? 'test' : path.split('/')[0], lines);
  if (!isTest(path))
    for (const [name, pattern] of Object.entries(features)) if (pattern.test(path)) add(`· ${name}`, lines);
}

if (process.argv.includes('--release')) writeFileSync(releasedFile, `${JSON.stringify(current, null, 2)}\n`);
const released = JSON.parse(readFileSync(releasedFile, 'utf8'));
const row = (...cells) =>
  process.stdout.write(`${cells.map((cell, i) => (i === 0 ? cell.padEnd(22) : cell.padStart(9))).join('')}\n`);
row('lines', 'now', 'released', 'change');
for (const name of Object.keys(current).sort()) {
  const change = current[name] - (released[name] ?? 0);
  row(name, String(current[name]), String(released[name] ?? '-'), change > 0 ? `+${change}` : String(change));
}
