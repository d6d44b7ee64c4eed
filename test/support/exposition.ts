/**
 * A parser for the Prometheus text format 0.0.4. Like `promtool check metrics`, it rejects malformed lines, samples
 * before their HELP and TYPE, split families, duplicate series and inconsistent histograms.
 */

export interface ExpositionSample {
  readonly name: string;
  readonly labels: Readonly<Record<string, string>>;
  readonly value: number;
}

export interface ExpositionFamily {
  readonly name: string;
  readonly type: string;
  readonly help: string;
  readonly samples: readonly ExpositionSample[];
}

interface Draft {
  readonly name: string;
  readonly help: string;
  type: string;
  readonly samples: ExpositionSample[];
}

const metricName = /^[a-zA-Z_:][a-zA-Z0-9_:]*$/;
const types = ['counter', 'gauge', 'histogram', 'summary'];
const sampleLine = /^([a-zA-Z_:][a-zA-Z0-9_:]*)(?:\{(.*)\})? (\S+)$/;
const labelPair = /([a-zA-Z_][a-zA-Z0-9_]*)="((?:[^"\\\n]|\\["\\n])*)"(?:,|$)/y;

/**
 * Parses and validates a scrape.
 * @throws Error that identifies the invalid line
 */
export const parseExposition = (text: string): readonly ExpositionFamily[] => {
  if (!text.endsWith('\n')) throw new Error('the last line has no line feed');
  const families = new Map<string, Draft>();
  let currentFamily: Draft | undefined;
  for (const line of text.split('\n')) {
    if (line === '') continue;
    const [, keyword, name = '', rest = ''] = /^# (HELP|TYPE) (\S+) ?(.*)$/.exec(line) ?? [];
    if (keyword === 'HELP') currentFamily = beginFamily(families, name, rest);
    else if (keyword === 'TYPE') setType(currentFamily, name, rest);
    else addSample(currentFamily, line);
  }
  for (const family of families.values()) checkFamily(family);
  return [...families.values()];
};

const beginFamily = (families: Map<string, Draft>, name: string, help: string): Draft => {
  if (!metricName.test(name)) throw new Error(`invalid metric name: ${name}`);
  if (families.has(name)) throw new Error(`${name}: HELP twice`);
  if (help.trim() === '') throw new Error(`${name}: no help`);
  const draft = { name, help, type: '', samples: [] };
  families.set(name, draft);
  return draft;
};

const setType = (currentFamily: Draft | undefined, name: string, type: string): void => {
  if (currentFamily?.name !== name || currentFamily.type !== '')
    throw new Error(`${name}: TYPE without its HELP, or twice`);
  if (!types.includes(type)) throw new Error(`${name}: invalid type: ${type}`);
  currentFamily.type = type;
};

const addSample = (currentFamily: Draft | undefined, line: string): void => {
  const [, name = '', labels = '', value = ''] = sampleLine.exec(line) ?? [];
  if (name === '') throw new Error(`invalid sample: ${line}`);
  if (currentFamily === undefined || currentFamily.type === '') throw new Error(`before its TYPE: ${line}`);
  const suffixes = { histogram: ['_bucket', '_sum', '_count'], summary: ['', '_sum', '_count'] }[
    currentFamily.type
  ] ?? [''];
  if (!suffixes.some((suffix) => name === currentFamily.name + suffix))
    throw new Error(`not of ${currentFamily.name}: ${line}`);
  currentFamily.samples.push({ name, labels: parseLabels(labels), value: parseNumber(value) });
};

const parseNumber = (text: string): number => {
  if (text === 'Nan' || text === 'NaN') return Number.NaN;
  if (/^[+-]?Inf$/.test(text)) return text.startsWith('-') ? Number.NEGATIVE_INFINITY : Number.POSITIVE_INFINITY;
  if (!/^[+-]?(\d+\.?\d*|\.\d+)([eE][+-]?\d+)?$/.test(text)) throw new Error(`invalid value: ${text}`);
  return Number(text);
};

const parseLabels = (text: string): Record<string, string> => {
  const labels: Record<string, string> = {};
  labelPair.lastIndex = 0;
  for (let offset = 0; offset < text.length; offset = labelPair.lastIndex) {
    labelPair.lastIndex = offset;
    const [, name, value] = labelPair.exec(text) ?? [];
    if (name === undefined || value === undefined) throw new Error(`invalid labels: ${text}`);
    if (name in labels) throw new Error(`label twice: ${text}`);
    labels[name] = value.replace(/\\(["\\n])/g, (_, escaped: string) => (escaped === 'n' ? '\n' : escaped));
  }
  return labels;
};

const seriesKey = ({ name, labels }: ExpositionSample): string =>
  JSON.stringify([name, Object.entries(labels).sort(([a], [b]) => (a < b ? -1 : 1))]);

const checkFamily = ({ name, type, samples }: Draft): void => {
  if (type === '') throw new Error(`${name}: no TYPE`);
  const keys = samples.map(seriesKey);
  const duplicate = keys.find((key, i) => keys.indexOf(key) !== i);
  if (duplicate !== undefined) throw new Error(`series twice: ${duplicate}`);
  if (type === 'counter' && samples.some(({ value }) => !(value >= 0))) throw new Error(`${name}: a counter below 0`);
  if (type !== 'histogram' && samples.some(({ labels }) => 'le' in labels)) throw new Error(`${name}: le`);
  if (type !== 'summary' && samples.some(({ labels }) => 'quantile' in labels)) throw new Error(`${name}: quantile`);
  if (type === 'histogram') checkHistogram(name, samples);
};

const checkHistogram = (name: string, samples: readonly ExpositionSample[]): void => {
  const groups = new Map<string, ExpositionSample[]>();
  for (const sample of samples) {
    const { le, ...labels } = sample.labels;
    const key = seriesKey({ ...sample, name, labels });
    groups.set(key, [...(groups.get(key) ?? []), sample]);
  }
  for (const [key, group] of groups) {
    const counts = group.filter((sample) => sample.name === `${name}_bucket`).map(({ value }) => value);
    const bounds = group.flatMap(({ labels: { le } }) => (le === undefined ? [] : [parseNumber(le)]));
    const rises = (values: readonly number[], strictly: boolean) =>
      values.every((value, i) => i === 0 || (strictly ? value > (values[i - 1] ?? 0) : value >= (values[i - 1] ?? 0)));
    if (!rises(bounds, true) || bounds.at(-1) !== Number.POSITIVE_INFINITY) throw new Error(`${key}: bounds ${bounds}`);
    if (!rises(counts, false)) throw new Error(`${key}: counts fall: ${counts}`);
    if (group.find((sample) => sample.name === `${name}_count`)?.value !== counts.at(-1))
      throw new Error(`${key}: count`);
    if (!group.some((sample) => sample.name === `${name}_sum`)) throw new Error(`${key}: no sum`);
  }
};
