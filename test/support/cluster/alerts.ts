/** Evaluates deploy/alerts.yaml against metrics that real processes have served. */
import { fileURLToPath } from 'node:url';
import type { ExpositionSample } from '../exposition.ts';
import { temporaryDirectory } from '../temporary.ts';
import { ScrapeHistory } from './alertRules.ts';

const rules = fileURLToPath(new URL('../../../deploy/alerts.yaml', import.meta.url));

/** The names of the alerts that fire if each instance keeps serving its samples for six minutes. */
export const firingAlerts = (scrapes: Readonly<Record<string, readonly ExpositionSample[]>>): readonly string[] => {
  const allSamples = Object.entries(scrapes).flatMap(([instance, samples]) =>
    samples.map((sample) => ({ ...sample, labels: { ...sample.labels, instance } })),
  );
  const history = new ScrapeHistory(60);
  for (let minute = 0; minute <= 6; minute++) history.add(allSamples);
  return history.firedAlerts(rules, temporaryDirectory());
};
