/**
 * Implements `capture --plot walk.svg`, which draws amplitude and phase over time and tones for each antenna pair. A
 * tone is an OFDM subcarrier. Each antenna pair gets a panel with two heatmaps.
 */
import { amplitudesOf } from '../../hardware/csi/amplitudes.ts';
import { ElapsedTimeTracker } from '../../hardware/csi/frameTime.ts';
import { measuredTones } from '../../hardware/csi/measured.ts';
import { sanitisePhases } from '../../hardware/csi/phase.ts';
import type { CsiFrame } from '../../hardware/ports.ts';
import { macWithColons } from '../../protocol/mac.ts';
import { formatCount } from '../render/text.ts';
import { amplitudeColours, phaseColours, type RgbColour, renderHeatmap } from './heatmap.ts';
import { CaptureHistory } from './history.ts';

const sendersMax = 8;
/** The maximum number of panels per sender. */
const panelsMax = 16;

interface Panel {
  readonly title: string;
  readonly tones: readonly number[];
  /** The total number of measured tones. Set only if the frames have additional training fields that are not drawn. */
  readonly measuredToneCount: number | undefined;
  readonly history: CaptureHistory;
}

interface TrackedSender {
  frames: number;
  readonly elapsed: ElapsedTimeTracker;
  readonly panels: Map<string, Panel>;
}

const panelTitle = ({ details }: CsiFrame, receiver: number, transmitter: number): string =>
  details.core === undefined
    ? `RX antenna ${receiver + 1}, TX antenna ${transmitter + 1}`
    : `core ${details.core}, stream ${details.stream}`;

export class SvgPlot {
  readonly #senders = new Map<string, TrackedSender>();

  add(frame: CsiFrame): void {
    const name = frame.sender ?? '';
    const existingSender = this.#senders.get(name);
    if (existingSender === undefined && this.#senders.size >= sendersMax) return;
    const senderState = existingSender ?? {
      frames: 0,
      elapsed: new ElapsedTimeTracker(),
      panels: new Map<string, Panel>(),
    };
    this.#senders.set(name, senderState);
    const seconds = senderState.elapsed.at(frame) ?? 0;
    senderState.frames++;
    const { tones, receivers, transmitters } = frame;
    const { usable, values } = amplitudesOf(frame);
    const amplitudes = values.map((value, i) => (usable[i] === 1 ? value : Number.NaN));
    const sanitisedCsi = sanitisePhases(frame);
    for (let pair = 0; pair < receivers * transmitters; pair++) {
      const title = panelTitle(frame, Math.floor(pair / transmitters), pair % transmitters);
      const panel = this.#ensurePanel(senderState, `${title} ${tones.length} ${tones[0]}`, title, frame);
      const from = pair * tones.length;
      const to = (pair + 1) * tones.length;
      panel?.history.add(seconds, amplitudes.subarray(from, to), sanitisedCsi.subarray(2 * from, 2 * to));
    }
  }

  #ensurePanel(senderState: TrackedSender, key: string, title: string, frame: CsiFrame): Panel | undefined {
    const existingPanel = senderState.panels.get(key);
    if (existingPanel !== undefined || senderState.panels.size >= panelsMax) return existingPanel;
    const { tones } = frame;
    const hasRepeatedTones = new Set(tones).size < tones.length;
    const measuredToneCount = hasRepeatedTones
      ? measuredTones(frame).reduce((sum, isMeasured) => sum + isMeasured, 0)
      : undefined;
    const panel = { title, tones: [...tones], measuredToneCount, history: new CaptureHistory(tones.length) };
    senderState.panels.set(key, panel);
    return panel;
  }

  /**
   * Draws the most frequent sender. Returns undefined if there were no frames.
   * @param source the name for the heading
   */
  svg(source: string): string | undefined {
    const [busiestSenderEntry] = [...this.#senders].sort(([, a], [, b]) => b.frames - a.frames);
    if (busiestSenderEntry === undefined) return undefined;
    const [sender, senderState] = busiestSenderEntry;
    const panels = [...senderState.panels.values()].sort((a, b) => b.history.frames - a.history.frames);
    // Panels with less than a tenth of the busiest panel's frames come from rare packet types, and are omitted.
    const framesMax = panels[0]?.history.frames ?? 0;
    const visiblePanels = panels
      .filter(({ history }) => history.frames >= framesMax / 10)
      .sort((a, b) => (a.title < b.title ? -1 : 1));
    // All panels share one time axis.
    const endSeconds = Math.max(...visiblePanels.map(({ history }) => history.lastSeconds));
    for (const { history } of visiblePanels) history.lastSeconds = endSeconds;
    const senderSuffix = sender === '' ? '' : ` from ${macWithColons(sender)}`;
    return renderSvg(`${source}: ${formatCount(senderState.frames, 'frame')}${senderSuffix}`, visiblePanels);
  }
}

// ── The drawing ─────────────────────────────────────────────────────────────

const heatmapWidth = 400;
const heatmapHeight = 150;
const marginLeft = 48;
const heatmapGap = 64;
const marginTop = 74;
const panelHeight = heatmapHeight + 56;
const svgWidth = marginLeft + 2 * heatmapWidth + heatmapGap + 16;

const escapeXml = (text: string): string =>
  text.replace(/[&<>"]/g, (character) => `&#${character.charCodeAt(0)};`).replace(/(?![\t\n])\p{Cc}/gu, '?');

const svgText = (x: number, y: number, content: string, attributes = ''): string =>
  `<text x="${x}" y="${y}"${attributes}>${escapeXml(content)}</text>`;

/** Returns round numbers that divide a range into at most five parts. */
const axisTicks = (from: number, to: number): readonly number[] => {
  const roughStep = (to - from) / 5 || 1;
  const powerOfTen = 10 ** Math.floor(Math.log10(roughStep));
  const step =
    [1, 2, 5, 10].map((factor) => factor * powerOfTen).find((candidate) => candidate >= roughStep) ?? roughStep;
  const values: number[] = [];
  for (let value = Math.ceil(from / step) * step; value <= to + step / 1e6; value += step)
    values.push(Number(value.toPrecision(6)));
  return values;
};

const renderAxes = (
  x: number,
  y: number,
  tones: readonly number[],
  { timeAxisEnd, lastSeconds }: CaptureHistory,
): string => {
  const lowestTone = tones[0] ?? 0;
  const highestTone = tones.at(-1) ?? 0;
  const timeTicks = axisTicks(0, timeAxisEnd).map((time) => {
    const tickX = Math.round(x + (time / timeAxisEnd) * heatmapWidth);
    return `<path d="M${tickX} ${y + heatmapHeight}v4"/>${svgText(tickX, y + heatmapHeight + 16, `${time}`, ' text-anchor="middle"')}`;
  });
  const toneTicks = axisTicks(lowestTone, highestTone).map((tone) => {
    const tickY = Math.round(y + ((highestTone - tone) / (highestTone - lowestTone || 1)) * heatmapHeight);
    return `<path d="M${x} ${tickY}h-4"/>${svgText(x - 7, tickY + 4, `${tone}`, ' text-anchor="end"')}`;
  });
  const frame = `<path d="M${x} ${y}v${heatmapHeight}h${heatmapWidth}"/>`;
  return [
    frame,
    ...timeTicks,
    ...toneTicks,
    svgText(x + heatmapWidth, y + heatmapHeight + 30, lastSeconds > 0 ? 'seconds' : 'frames', ' text-anchor="end"'),
  ].join('');
};

const svgImage = (x: number, y: number, imageWidth: number, imageHeight: number, url: string): string =>
  `<image x="${x}" y="${y}" width="${imageWidth}" height="${imageHeight}" preserveAspectRatio="none" href="${url}"/>`;

/**
 * Returns the 99th percentile as the top of the colour scale. With the maximum, a few outliers would darken everything
 * else.
 */
const colourScaleMax = (values: Float32Array): number => {
  const sorted = values.filter((value) => !Number.isNaN(value)).sort();
  return sorted[Math.floor(0.99 * (sorted.length - 1))] || 1;
};

const renderPanel = ({ title, tones, measuredToneCount, history }: Panel, y: number): string => {
  const { columns, amplitudes, phases } = history.rasterise(2 * heatmapWidth);
  // An ESP32 reports some tones twice, and the repeated entries have no usable values, so they are skipped.
  const isMeasured = (toneIndex: number): boolean => {
    for (let column = 0; column < columns; column++)
      if (!Number.isNaN(amplitudes[column * tones.length + toneIndex] ?? Number.NaN)) return true;
    return false;
  };
  const indexOfTone = new Map(
    tones.flatMap((tone, toneIndex) => (isMeasured(toneIndex) ? [[tone, toneIndex] as const] : [])),
  );
  const lowestTone = Math.min(...indexOfTone.keys());
  const highestTone = Math.max(...indexOfTone.keys());
  // An Intel 5300 measures only every second or fourth tone, so the rows in between repeat a neighbouring tone.
  const hasSparseTones = indexOfTone.size < (highestTone - lowestTone) / 1.5;
  if (!Number.isFinite(lowestTone)) return svgText(marginLeft, y - 8, `${title}: nothing was received`);
  const renderMap = (
    x: number,
    values: Float32Array,
    colours: readonly RgbColour[],
    normalise: (value: number) => number,
  ): string => {
    const url = renderHeatmap(columns, highestTone - lowestTone + 1, colours, (column, row) => {
      const tone = highestTone - row;
      const toneIndex =
        indexOfTone.get(tone) ??
        (hasSparseTones ? (indexOfTone.get(tone - 1) ?? indexOfTone.get(tone - 2)) : undefined);
      return toneIndex === undefined ? Number.NaN : normalise(values[column * tones.length + toneIndex] ?? Number.NaN);
    });
    return svgImage(x, y, heatmapWidth, heatmapHeight, url) + renderAxes(x, y, [lowestTone, highestTone], history);
  };
  const amplitudeMax = colourScaleMax(amplitudes);
  const phaseMapX = marginLeft + heatmapWidth + heatmapGap;
  return [
    svgText(marginLeft, y - 8, title, ' class="title"'),
    renderMap(marginLeft, amplitudes, amplitudeColours, (value) => value / amplitudeMax),
    renderMap(phaseMapX, phases, phaseColours, (value) => value / (2 * Math.PI) + 0.5),
    svgText(marginLeft + heatmapWidth, y - 8, `brightest: ${amplitudeMax.toPrecision(2)}`, ' text-anchor="end"'),
    ...(measuredToneCount === undefined
      ? []
      : [
          svgText(
            phaseMapX,
            y - 8,
            `legacy field only: ${indexOfTone.size} of ${measuredToneCount} tones; use --csv to get all tones`,
          ),
        ]),
  ].join('\n');
};

/** Draws a labelled colour scale. */
const renderLegend = (
  x: number,
  colours: readonly RgbColour[],
  name: string,
  minLabel: string,
  maxLabel: string,
): string => {
  const url = renderHeatmap(colours.length, 1, colours, (column) => column / (colours.length - 1));
  const barStartX = x + heatmapWidth - 150;
  const barEndX = x + heatmapWidth - 30;
  return [
    svgText(x, 48, name, ' class="title"'),
    svgText(barStartX - 6, 48, minLabel, ' text-anchor="end"'),
    svgImage(barStartX, 39, barEndX - barStartX, 10, url),
    svgText(barEndX + 6, 48, maxLabel),
  ].join('');
};

/** In a browser's dark mode, the image has light text on a dark background. Everywhere else it is dark on white. */
const styleSheet = `svg{color:#222;background:#fff}
@media screen and (prefers-color-scheme:dark){svg{color:#ddd;background:#1b1b1d}}
text{font:12px system-ui,sans-serif;fill:currentColor}.title{font-weight:600}
path{stroke:currentColor;fill:none}image{image-rendering:pixelated}`;

const renderSvg = (heading: string, panels: readonly Panel[]): string => {
  const height = marginTop + panels.length * panelHeight;
  return `${[
    `<svg xmlns="http://www.w3.org/2000/svg" data-by="isochron" viewBox="0 0 ${svgWidth} ${height}" width="${svgWidth}" height="${height}" role="img">`,
    `<title>${escapeXml(heading)}</title><style>${styleSheet}</style>`,
    svgText(marginLeft, 22, heading, ' class="title"'),
    renderLegend(marginLeft, amplitudeColours, 'amplitude over time and tones', '0', 'max'),
    renderLegend(marginLeft + heatmapWidth + heatmapGap, phaseColours, 'phase, without its slope', '−π', 'π'),
    ...panels.map((panel, index) => renderPanel(panel, marginTop + 14 + index * panelHeight)),
    '</svg>',
  ].join('\n')}\n`;
};
