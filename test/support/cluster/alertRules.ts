/** Evaluates alert rules with promtool, against a series of scrapes. */
import { spawnSync } from 'node:child_process';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import type { ExpositionSample } from '../exposition.ts';

export const promtool = process.env.PROMTOOL ?? 'promtool';

export class ScrapeHistory {
  readonly #intervalSeconds: number;
  /** Each series has a value, or a gap, for every scrape. */
  readonly #series = new Map<string, number[]>();
  #scrapeCount = 0;

  constructor(intervalSeconds: number) {
    this.#intervalSeconds = intervalSeconds;
  }

  /** Adds one scrape of all instances. The samples need an `instance` label. */
  add(samples: readonly ExpositionSample[]): void {
    for (const { name, labels, value } of samples) {
      const pairs = Object.entries({ ...labels, job: 'isochron', cluster: 'site' });
      const series = `${name}{${pairs.map(([label, text]) => `${label}=${JSON.stringify(text)}`).join(',')}}`;
      const values = this.#series.get(series) ?? [];
      values[this.#scrapeCount] = value;
      this.#series.set(series, values);
    }
    this.#scrapeCount++;
  }

  /** Returns the names of the alerts that have fired at any time. The input of promtool is written to `directory`. */
  firedAlerts(rulesFile: string, directory: string): readonly string[] {
    const inputSeries = [...this.#series].map(([series, values]) => ({
      series,
      values: Array.from({ length: this.#scrapeCount }, (_, index) => values[index] ?? 'stale').join(' '),
    }));
    const interval = `${this.#intervalSeconds}s`;
    const duration = `${(this.#scrapeCount - 1) * this.#intervalSeconds}s`;
    // promtool can only compare, so the test expects no alerts and the failure lists those that fire.
    const expr = `count_over_time(ALERTS{alertstate="firing"}[${duration}])`;
    const query = { expr, eval_time: duration, exp_samples: [] };
    const tests = [{ interval, input_series: inputSeries, promql_expr_test: [query] }];
    const file = join(directory, 'alerts.test.json');
    writeFileSync(file, JSON.stringify({ rule_files: [rulesFile], evaluation_interval: interval, tests }));
    const { status, stdout, stderr } = spawnSync(promtool, ['test', 'rules', file], { encoding: 'utf8' });
    const names = [...`${stdout}${stderr}`.matchAll(/alertname="(\w+)"/g)].map(([, name]) => name ?? '');
    if (status !== 0 && names.length === 0) throw new Error(`promtool failed: ${stdout}${stderr}`);
    return [...new Set(names)];
  }
}
