/**
 * Borderless tables with two spaces between columns, so that any tool can split a line. If a `width` is given, cells
 * are truncated and optional columns are dropped to fit it. Otherwise the table is complete.
 */
import { type Colour, escapeKeepingColours, type Paint } from '../output.ts';
import { clip, displayWidth, padEnd, padStart, wrap, wrapHanging, wrapWidthMin } from './text.ts';

export interface TableColumn<Row> {
  readonly title: string;
  readonly text: (row: Row) => string;
  /** Returns the colour of a cell, or undefined for none. */
  readonly colour?: (row: Row) => Colour | undefined;
  readonly align?: 'left' | 'right';
  /** Cells may be truncated to this width. Without it, they are never truncated. */
  readonly minWidth?: number;
  /** Truncates this column before all others. */
  readonly shrinksFirst?: true;
  /** Allows the column to be dropped if the table is too wide. The highest number is dropped first. */
  readonly dropPriority?: number;
  /** If the table is too wide and all cells are `-`, drops this column before any other. */
  readonly isDroppedIfEmpty?: true;
}

export interface TableOptions {
  readonly paint: Paint;
  /** The terminal width. Without it, the table is as wide as its content. */
  readonly width?: number | undefined;
}

const columnGap = '  ';
const lastCellIndent = '    ';

interface ColumnLayout<Row> {
  readonly column: TableColumn<Row>;
  readonly width: number;
}

/** Renders a table with a header row and no trailing spaces. */
export const tableLines = <Row>(
  columns: readonly TableColumn<Row>[],
  rows: readonly Row[],
  { paint, width }: TableOptions,
): string[] => {
  const naturalLayouts = columns.map((column): ColumnLayout<Row> => ({ column, width: naturalWidth(column, rows) }));
  const layouts = width === undefined ? naturalLayouts : fitToWidth(naturalLayouts, rows, width);
  const renderLine = (renderCell: (layout: ColumnLayout<Row>, pad: (text: string) => string) => string): string => {
    const cells = layouts.map((layout, i) =>
      renderCell(layout, (text) => padCell(text, layout, i === layouts.length - 1)),
    );
    const fullLine = cells.join(columnGap).trimEnd();
    return width === undefined ? fullLine : clip(fullLine, width);
  };
  const titles = renderLine(({ column }, pad) => pad(column.title));
  const body = rows.map((row) =>
    renderLine(({ column }, pad) => {
      const cell = pad(escapeKeepingColours(column.text(row)));
      const colour = column.colour?.(row);
      return colour === undefined ? cell : paint(colour, cell);
    }),
  );
  return [paint('bold', titles), ...body];
};

/**
 * Renders an untruncated table whose last column wraps to fit the width.
 * @param lastColumnWidthMin the minimum width of the last column. If less space remains, that column is printed below its
 * row.
 */
export const wrappedTableLines = <Row>(
  columns: readonly TableColumn<Row>[],
  rows: readonly Row[],
  { paint, width }: TableOptions,
  lastColumnWidthMin = wrapWidthMin,
): string[] => {
  const lastColumn = columns.at(-1);
  const leadingColumns = columns.slice(0, -1);
  const indent = leadingColumns.reduce((sum, column) => sum + naturalWidth(column, rows) + columnGap.length, 0);
  if (lastColumn === undefined || width === undefined) return tableLines(columns, rows, { paint });
  if (width - indent < lastColumnWidthMin) {
    const [titles = '', ...lines] = tableLines(leadingColumns, rows, { paint, width });
    const wrapLastCell = (row: Row): readonly string[] =>
      wrapHanging(escapeKeepingColours(lastColumn.text(row)), width, lastCellIndent, lastCellIndent);
    return [titles, ...rows.flatMap((row, i) => [lines[i] ?? '', ...wrapLastCell(row)])];
  }
  interface Line {
    readonly row: Row | undefined;
    readonly text: string;
  }
  const lines = rows.flatMap((row) =>
    wrap(escapeKeepingColours(lastColumn.text(row)), width - indent).map(
      (text, i): Line => ({ row: i === 0 ? row : undefined, text }),
    ),
  );
  const firstLineColumns = leadingColumns.map(
    ({ text, colour, ...column }): TableColumn<Line> => ({
      ...column,
      text: ({ row }) => (row === undefined ? '' : text(row)),
      colour: ({ row }) => (row === undefined ? undefined : colour?.(row)),
    }),
  );
  return tableLines([...firstLineColumns, { title: lastColumn.title, text: ({ text }: Line) => text }], lines, {
    paint,
  });
};

const naturalWidth = <Row>({ title, text }: TableColumn<Row>, rows: readonly Row[]): number =>
  rows.reduce((widest, row) => Math.max(widest, displayWidth(escapeKeepingColours(text(row)))), displayWidth(title));

const padCell = <Row>(text: string, { column, width }: ColumnLayout<Row>, isLast: boolean): string => {
  const clippedText = clip(text, width);
  if (column.align === 'right') return padStart(clippedText, width);
  return isLast ? clippedText : padEnd(clippedText, width);
};

const totalWidth = <Row>(layouts: readonly ColumnLayout<Row>[]): number =>
  layouts.reduce((sum, { width }) => sum + width, 0) + columnGap.length * Math.max(0, layouts.length - 1);

/** Returns how many characters a column can lose. */
const shrinkableWidth = <Row>({ column, width }: ColumnLayout<Row>): number =>
  Math.max(0, width - (column.minWidth ?? width));

/** Fits the columns to the width, dropping optional ones only if truncation is not enough. */
const fitToWidth = <Row>(
  allLayouts: readonly ColumnLayout<Row>[],
  rows: readonly Row[],
  width: number,
): readonly ColumnLayout<Row>[] => {
  if (totalWidth(allLayouts) <= width) return allLayouts;
  const layouts = allLayouts.filter(
    ({ column }) => !column.isDroppedIfEmpty || rows.some((row) => column.text(row) !== '-'),
  );
  const totalShrinkableWidth = layouts.reduce((sum, layout) => sum + shrinkableWidth(layout), 0);
  return shrink(dropOptionalColumns(layouts, width + totalShrinkableWidth), width);
};

const dropOptionalColumns = <Row>(
  layouts: readonly ColumnLayout<Row>[],
  width: number,
): readonly ColumnLayout<Row>[] => {
  const dropPriorities = layouts.map(({ column }) => column.dropPriority ?? 0);
  const highestPriority = Math.max(0, ...dropPriorities);
  if (totalWidth(layouts) <= width || highestPriority === 0) return layouts;
  return dropOptionalColumns(layouts.toSpliced(dropPriorities.lastIndexOf(highestPriority), 1), width);
};

/** Repeatedly shortens the widest truncatable column by one character. */
const shrink = <Row>(layouts: readonly ColumnLayout<Row>[], width: number): readonly ColumnLayout<Row>[] => {
  const widths = layouts.map((layout) => layout.width);
  for (let excess = totalWidth(layouts) - width; excess > 0; excess--) {
    const canShrink = layouts.map(
      ({ column }, i) => (widths[i] ?? 0) - (column.minWidth ?? Number.POSITIVE_INFINITY) > 0,
    );
    const shrinksFirst = layouts.map(({ column }, i) => canShrink[i] === true && column.shrinksFirst === true);
    const candidates = shrinksFirst.includes(true) ? shrinksFirst : canShrink;
    const widestIndex = widths.reduce(
      (bestIndex, columnWidth, i) => (candidates[i] && columnWidth > (widths[bestIndex] ?? 0) ? i : bestIndex),
      candidates.indexOf(true),
    );
    if (widestIndex < 0) break;
    widths[widestIndex] = (widths[widestIndex] ?? 0) - 1;
  }
  return layouts.map((layout, i) => ({ ...layout, width: widths[i] ?? layout.width }));
};
