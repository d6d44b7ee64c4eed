/** Evaluates the simple rules in deploy/alerts.yaml, which compare one metric. promtool tests the others. */
import { readFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { parse } from 'yaml';
import { cliMainFile } from '../../../cluster/commandText.ts';
import type { Host } from '../../support/cluster/hosts.ts';
import { type ExpositionSample, parseExposition } from '../../support/exposition.ts';
import type { Site } from './site.ts';

export const healthPort = 9_464;

/**
 * By default, fetches `readyz` on the node's own machine, or `metrics` from the workstation. Returns '' without a
 * response.
 */
export const fetchProbe = async (
  site: Site,
  path: 'readyz' | 'metrics',
  name: string,
  from?: Host,
): Promise<string> => {
  const { address, host } = site.machine(name);
  const command = ['curl', '-s', '--noproxy', '*', '-m', '3', `http://${address}:${healthPort}/${path}`];
  return (await site.run(from ?? (path === 'readyz' ? host : site.workstation), command)).stdout;
};

export const checkoutDir = join(dirname(cliMainFile), '..', '..');
export const alertRulesFile = join(checkoutDir, 'deploy', 'alerts.yaml');
const { groups } = parse(readFileSync(alertRulesFile, 'utf8')) as {
  groups: readonly { readonly rules: readonly { readonly alert: string; readonly expr: string }[] }[];
};

const comparisonPattern = /^(\w+)(?:\{(\w+)="([^"]*)"\})? (==|>|<) ([\d.]+)$/;
const aggregationPattern = /^(count|sum) by \(cluster\) \((.+)\) (==|>|<) ([\d.]+)$/;

const evaluateComparison = (value: number, operator: string, limit: string): boolean => {
  if (operator === '==') return value === Number(limit);
  return operator === '>' ? value > Number(limit) : value < Number(limit);
};

/**
 * Returns the firing alerts without the `Isochron` prefix, such as `NodeDown validator-1`. `for` clauses are ignored.
 */
export const firingAlerts = async (site: Site): Promise<readonly string[]> => {
  const scraped = await Promise.all(site.machines.map(({ name }) => scrapeSamples(site, name)));
  const samples = scraped.flat();
  const select = (expression: string): readonly ExpositionSample[] => {
    const [, metric, label = '', labelValue, operator, limit = ''] = comparisonPattern.exec(expression) ?? [];
    const matches = samples.filter(
      ({ name, labels }) => name === (metric ?? expression) && labels[label] === labelValue,
    );
    return operator === undefined ? matches : matches.filter(({ value }) => evaluateComparison(value, operator, limit));
  };
  return groups
    .flatMap(({ rules }) => rules)
    .flatMap(({ alert, expr }) => {
      const name = alert.replace('Isochron', '');
      const [, aggregation, inner = '', operator = '', limit = ''] = aggregationPattern.exec(expr) ?? [];
      if (aggregation === undefined)
        return comparisonPattern.test(expr) ? select(expr).map(({ labels }) => `${name} ${labels.instance}`) : [];
      const matches = select(inner);
      const value = aggregation === 'count' ? matches.length : matches.reduce((sum, sample) => sum + sample.value, 0);
      return matches.length > 0 && evaluateComparison(value, operator, limit) ? [`${name} site`] : [];
    });
};

export const scrapeSamples = async (
  site: Site,
  instance: string,
  from?: Host,
): Promise<readonly ExpositionSample[]> => {
  const text = await fetchProbe(site, 'metrics', instance, from);
  const nodeSamples = text === '' ? [] : parseExposition(text).flatMap(({ samples }) => samples);
  const up = { name: 'up', labels: { job: 'isochron' }, value: text === '' ? 0 : 1 };
  return [up, ...nodeSamples].map((sample) => ({ ...sample, labels: { ...sample.labels, instance } }));
};
