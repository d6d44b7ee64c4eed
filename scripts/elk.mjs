/** ELK (Eclipse Layout Kernel) lays out statecharts. It is shipped unmodified, in a separate file with its licence. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';

const { version } = JSON.parse(readFileSync(new URL('../node_modules/elkjs/package.json', import.meta.url), 'utf8'));

const notice = `elk-worker.min.js is elkjs ${version}, unmodified, under the Eclipse Public License 2.0, which follows.
Its source code: https://github.com/kieler/elkjs and https://github.com/eclipse-elk/elk.

`;

/** Returns ELK's files in `dist/`. They are placed with the web UI, which also loads them. */
export const elk = (root) => {
  const read = (path) => readFileSync(join(root, 'node_modules/elkjs', path), 'utf8');
  return [
    { fileName: join('visualizer', 'webUi', 'elk-worker.min.js'), source: read('lib/elk-worker.min.js') },
    { fileName: join('visualizer', 'webUi', 'elk-worker.LICENSE.txt'), source: notice + read('LICENSE.md') },
  ];
};
