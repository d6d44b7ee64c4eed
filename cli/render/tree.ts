/** Renders a tree of labels with box-drawing characters. */
import { wrapHanging } from './text.ts';

export interface TreeItem {
  readonly label: string;
  readonly children: readonly TreeItem[];
}

/** Additional indentation of wrapped lines. */
const wrapIndent = '  ';

/** Renders one line per item, wrapped at `width`. `dim` colours the branches. */
export const renderTree = (
  root: TreeItem,
  dim: (text: string) => string = (text) => text,
  width = Number.POSITIVE_INFINITY,
): string[] => {
  const lines = [...wrapHanging(root.label, width, '', wrapIndent)];
  const walk = (items: readonly TreeItem[], indent: string): void => {
    for (const [index, { label, children }] of items.entries()) {
      const isLast = index === items.length - 1;
      const childIndent = `${indent}${isLast ? '   ' : '│  '}`;
      const continuationIndent = `${childIndent}${children.length === 0 ? '   ' : '│  '}${wrapIndent}`;
      lines.push(...wrapHanging(label, width, dim(`${indent}${isLast ? '└─ ' : '├─ '}`), dim(continuationIndent)));
      walk(children, childIndent);
    }
  };
  walk(root.children, '');
  return lines;
};
