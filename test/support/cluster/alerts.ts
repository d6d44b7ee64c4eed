/** Evaluates deploy/alerts.yaml against metrics that real processes have served. */
import { spawnSync } from 'node:child_process';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import type { ExpositionSample } from '../exposition.ts';
import { promtool } from '../runner/prerequisites.ts';
import { temporaryDirectory } from '../temporary.ts';

const rules = fileURLToPath(new URL('../../../deploy/alerts.yaml', import.meta.url));

/** The names of the alerts that fire if each instance keeps serving its samples for six minutes. */
export const firingAlerts = (scrapes: Readonly<Record<string, readonly ExpositionSample[]>>): readonly string[] => {
  const series = Object.entries(scrapes).flatMap(([instance, samples]) =>
    samples.map(({ name, labels, value }) => {
      const pairs = Object.entries({ ...labels, job: 'isochron', cluster: 'site', instance });
      const text = pairs.map(([label, labelValue]) => `${label}=${JSON.stringify(labelValue)}`).join(',');
      return { series: `${name}{${text}}`, values: `${value}+0x7` };
    }),
  );
  // promtool can only compare, so the test expects no alerts and the failure lists those that fire.
  const query = { expr: 'ALERTS{alertstate="firing"}', eval_time: '6m', exp_samples: [] };
  const file = join(temporaryDirectory(), 'alerts.test.json');
  const tests = [{ interval: '1m', input_series: series, promql_expr_test: [query] }];
  writeFileSync(file, JSON.stringify({ rule_files: [rules], tests }));
  const { status, stdout, stderr } = spawnSync(promtool, ['test', 'rules', file], { encoding: 'utf8' });
  const names = [...`${stdout}${stderr}`.matchAll(/alertname="(\w+)"/g)].map(([, name]) => name ?? '');
  if (status !== 0 && names.length === 0) throw new Error(`promtool failed: ${stdout}${stderr}`);
  return [...new Set(names)];
};
