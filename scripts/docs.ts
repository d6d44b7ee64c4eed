/** `npm run docs`: writes the generated pages of docs/, and the layouts of the built-in statecharts. */

import { mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { fileURLToPath } from 'node:url';
import { renderCliReference } from '../cli/docs.ts';
import { generateProtoFile } from '../protocol/delivery/proto.ts';
import { apiPages } from './reference/api.ts';
import { asyncApiYaml } from './reference/asyncapi.ts';
import { configurationPage } from './reference/configuration.ts';
import { deliveryOpenApiYaml } from './reference/deliveryOpenapi.ts';
import { logPage } from './reference/log.ts';
import { machineDrawings, machineLayouts, savedLayoutsJson } from './reference/machineDrawings.ts';
import { machinesPage } from './reference/machines.ts';
import { metricsPage } from './reference/metrics.ts';
import { openApiYaml } from './reference/openapi.ts';
import { withServerVersions } from './reference/serverVersions.ts';
import { subjectsPage } from './reference/subjects.ts';

const pages: Readonly<Record<string, () => string>> = {
  'asyncapi.yaml': asyncApiYaml,
  'cli.md': renderCliReference,
  'configuration.md': configurationPage,
  'delivery.proto': generateProtoFile,
  'delivery.yaml': deliveryOpenApiYaml,
  'install.md': () => withServerVersions(readFileSync(`${docsDirectory}install.md`, 'utf8')),
  'log.md': logPage,
  'machines.md': machinesPage,
  'metrics.md': metricsPage,
  'openapi.yaml': openApiYaml,
  'subjects.md': subjectsPage,
};

/** Relative to dist/scripts/, where this script runs. */
const docsDirectory = fileURLToPath(new URL('../../docs/', import.meta.url));
const write = (name: string, text: string): void => {
  writeFileSync(docsDirectory + name, text);
  process.stdout.write(`docs/${name}\n`);
};
for (const [name, generate] of Object.entries(pages)) write(name, generate());
mkdirSync(`${docsDirectory}api`, { recursive: true });
for (const [name, text] of apiPages()) write(name, text);
mkdirSync(`${docsDirectory}machines`, { recursive: true });
const layouts = await machineLayouts();
for (const [name, text] of machineDrawings(layouts)) write(`machines/${name}`, text);
write('../visualizer/chart/savedLayouts.json', await savedLayoutsJson(layouts));
