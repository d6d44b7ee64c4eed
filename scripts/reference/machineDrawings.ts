/** Generates the statechart drawings in docs/machines/, and their saved layouts. */
import Elk from 'elkjs';
import { chartSvg } from '../../visualizer/chart/chartSvg.ts';
import { type Layout, layOut } from '../../visualizer/chart/layOut.ts';
import { legendSvg } from '../../visualizer/chart/legend.ts';
import { toSavedLayout } from '../../visualizer/chart/savedLayouts.ts';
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
export const savedLayoutsJson = (layouts: readonly Layout[]): string => {
  const lines = charts.flatMap((chart, index) => {
    const layout = layouts[index];
    return layout === undefined ? [] : `"${chart.name}": ${JSON.stringify(toSavedLayout(chart, layout))}`;
  });
  return `{\n${lines.join(',\n')}\n}\n`;
};
