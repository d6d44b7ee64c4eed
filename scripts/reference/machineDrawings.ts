/** Generates the statechart drawings in docs/machines/, and their saved layouts. */
import Elk from 'elkjs';
import { chartSvg } from '../../visualizer/chart/chartSvg.ts';
import { collapsedForms } from '../../visualizer/chart/collapse.ts';
import { panes, scaleToFit } from '../../visualizer/chart/geometry.ts';
import { type Layout, layOut } from '../../visualizer/chart/layOut.ts';
import { legendSvg } from '../../visualizer/chart/legend.ts';
import { toSavedLayout } from '../../visualizer/chart/savedLayouts.ts';
import { legibleScale } from '../../visualizer/chart/text.ts';
import { charts } from './machines.ts';

/** Lays out every statechart of a node. There is no timeout, so the result is deterministic. */
export const machineLayouts = async (): Promise<readonly Layout[]> => {
  const elk = new Elk.default();
  const layouts: Layout[] = [];
  for (const chart of charts) layouts.push(await layOut(chart, elk));
  return layouts;
};

/** Returns the SVG documents by file name. */
export const machineDrawings = (layouts: readonly Layout[]): ReadonlyMap<string, string> =>
  new Map(
    (['light', 'dark'] as const).flatMap((theme) => [
      [`legend-${theme}.svg`, legendSvg(theme)] as const,
      ...layouts.map((layout) => [`${layout.name}-${theme}.svg`, chartSvg(layout, { theme })] as const),
    ]),
  );

/** Returns the text of visualizer/chart/savedLayouts.json. Each statechart has one line, which keeps diffs short. */
export const savedLayoutsJson = async (layouts: readonly Layout[]): Promise<string> => {
  const elk = new Elk.default();
  const lines: string[] = [];
  for (const [index, chart] of charts.entries()) {
    const layout = layouts[index];
    if (layout === undefined) continue;
    lines.push(`"${chart.name}": ${JSON.stringify(toSavedLayout(chart, layout))}`);
    if (scaleToFit(layout, panes.landscape) >= legibleScale) continue;
    for (const [expanded, form] of collapsedForms(chart))
      lines.push(`"${chart.name}/${expanded}": ${JSON.stringify(toSavedLayout(form, await layOut(form, elk)))}`);
  }
  return `{\n${lines.join(',\n')}\n}\n`;
};
