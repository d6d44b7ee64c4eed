/** Plots the amplitude of each tone as text, with one plot for each pair of antennas. */
import type { ChannelWindow } from '../../hardware/csi/amplitudes.ts';
import type { CsiFrame } from '../../hardware/ports.ts';

const barGlyphs = ' ▁▂▃▄▅▆▇█';
/** The height of a plot when it is shown alone, and when it is one of several. */
const singlePlotRows = 8;
const stackedPlotRows = 4;
/** The maximum number of plots drawn. The rest are only counted. */
const plotsMax = 4;
/** The width of the vertical axis with its labels. */
const axisColumns = 7;

interface PlotColumn {
  readonly tone: number;
  readonly value: number;
}

/** Groups the tones in ascending order into at most `width` columns, each with its largest value. */
const groupTones = (tones: Int16Array, values: ArrayLike<number>, width: number): readonly PlotColumn[] => {
  const sortedTones = [...tones].map((tone, i) => ({ tone, value: values[i] ?? 0 })).sort((a, b) => a.tone - b.tone);
  const tonesPerColumn = Math.max(1, Math.ceil(sortedTones.length / width));
  return Array.from({ length: Math.ceil(sortedTones.length / tonesPerColumn) }, (_, column) => {
    const group = sortedTones.slice(column * tonesPerColumn, (column + 1) * tonesPerColumn);
    return { tone: group[0]?.tone ?? 0, value: Math.max(...group.map(({ value }) => value)) };
  });
};

const barGlyph = (height: number): string => barGlyphs[Math.min(8, Math.max(0, Math.round(height * 8)))] ?? ' ';

const axisLabel = (row: number, rows: number, valueMax: number): string => {
  let label = '';
  if (row === 0) label = valueMax.toFixed(1);
  else if (row === rows - 1) label = '0';
  return `${label.padStart(axisColumns - 2)} │`;
};

/** Renders the horizontal axis with the first tone, the carrier and the last tone. */
const renderToneAxis = (columns: readonly PlotColumn[]): string => {
  const firstLabel = String(columns[0]?.tone ?? '');
  const lastLabel = String(columns.at(-1)?.tone ?? '');
  const carrierColumn = columns.findIndex(({ tone }) => tone >= 0);
  const line = ' '.repeat(Math.max(columns.length, firstLabel.length + lastLabel.length + 1)).split('');
  const write = (column: number, text: string): void => void line.splice(column, text.length, ...text);
  if (carrierColumn > firstLabel.length && carrierColumn < columns.length - lastLabel.length - 1)
    write(carrierColumn, '0');
  write(0, firstLabel);
  write(line.length - lastLabel.length, lastLabel);
  return `${' '.repeat(axisColumns)}${line.join('')}`;
};

const plot = (tones: Int16Array, values: ArrayLike<number>, rows: number, width: number): readonly string[] => {
  const columns = groupTones(tones, values, width - axisColumns);
  const valueMax = Math.max(...columns.map(({ value }) => value), Number.MIN_VALUE);
  const lines = Array.from({ length: rows }, (_, row) => {
    const rowsBelow = rows - 1 - row;
    return `${axisLabel(row, rows, valueMax)}${columns.map(({ value }) => barGlyph((value / valueMax) * rows - rowsBelow)).join('')}`.trimEnd();
  });
  return [...lines, renderToneAxis(columns)];
};

/** Renders the plots in at most `width` columns. */
export const plotLines = (
  { tones, receivers, transmitters }: CsiFrame,
  { values }: ChannelWindow,
  width: number,
): readonly string[] => {
  const antennaPairCount = receivers * transmitters;
  const plotCount = Math.min(antennaPairCount, plotsMax);
  const rows = antennaPairCount === 1 ? singlePlotRows : stackedPlotRows;
  const plots = Array.from({ length: plotCount }, (_, pair) => {
    const from = pair * tones.length;
    const title = `amplitude by tone, RX antenna ${Math.floor(pair / transmitters) + 1}, TX antenna ${(pair % transmitters) + 1}`;
    return [title, ...plot(tones, values.subarray(from, from + tones.length), rows, width)];
  }).flat();
  return antennaPairCount > plotCount
    ? [...plots, `${antennaPairCount - plotCount} more antenna pairs are not drawn`]
    : plots;
};
