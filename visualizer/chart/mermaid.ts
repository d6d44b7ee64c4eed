/** Exports a statechart as a Mermaid state diagram. */
import { type Box, buildChartPlan, isHistory } from './plan.ts';
import type { Statechart } from './statechart.ts';
import type { Line } from './text.ts';

export const renderMermaid = (chart: Statechart): string => {
  const { root, links } = buildChartPlan(chart);
  const ids = assignIds(root);
  const arrows = links.map(({ start, end, label }) => {
    const text = label.lines.map(({ line }) => lineText(line)).join('<br/>');
    return `  ${ids.get(start)} --> ${ids.get(end)}${text === '' ? '' : ` : ${text}`}`;
  });
  // Mermaid allows parallel regions only inside a composite state.
  const states = root.state?.type === 'parallel' ? renderState(root, ids, '  ') : renderChildStates(root, ids, '  ');
  return ['stateDiagram-v2', ...states, ...arrows].join('\n');
};

type MermaidIds = ReadonlyMap<string, string>;

/**
 * Assigns a Mermaid id to each box. An id must be a single word, such as `starting_asking`, and must not be a keyword.
 */
const assignIds = (root: Box): MermaidIds => {
  const ids = new Map<string, string>();
  const usedIds = new Set(['state', 'end', 'note', 'as', 'direction']);
  const visit = (box: Box): void => {
    let id = (box.state === undefined ? 'any' : box.state.path || 'machine').replace(/\W+/g, '_');
    while (usedIds.has(id)) id += '_';
    usedIds.add(id);
    ids.set(box.id, id);
    box.children.forEach(visit);
  };
  visit(root);
  return ids;
};

/** Escapes Mermaid's syntax characters as entity codes such as `#59;`. */
const escapeText = (text: string): string =>
  text.replace(/[\s\u00a0]+/g, ' ').replace(/[#;:"<>{}%`\\]/g, (character) => `#${character.charCodeAt(0)};`);

const lineText = (line: Line): string => escapeText(line.map(({ text }) => text).join(''));

const renderChildStates = (parent: Box, ids: MermaidIds, indent: string): readonly string[] => {
  const isParallel = parent.state?.type === 'parallel';
  const initialBox = parent.children.find(({ state }) => state !== undefined && state.path === parent.state?.initial);
  const id = ids.get(parent.id);
  // A history state is not a region, so it gets no separator.
  const regionsAfterFirst = isParallel ? parent.children.filter(({ state }) => !isHistory(state)).slice(1) : [];
  return [
    // A composite state cannot hold text, so its text goes into an extra state.
    ...(parent.rows.length === 0 ? [] : renderStateWithText(`${id}__text`, 'in every state', parent.rows, indent)),
    ...(initialBox === undefined || isParallel ? [] : [`${indent}[*] --> ${ids.get(initialBox.id)}`]),
    ...parent.children.flatMap((box) => [
      ...(regionsAfterFirst.includes(box) ? [`${indent}--`] : []),
      ...renderState(box, ids, indent),
      ...(box.state?.type === 'final' ? [`${indent}${ids.get(box.id)} --> [*]`] : []),
    ]),
  ];
};

/** Mermaid has no history states, so their names carry UML's symbols `H` and `H*`. */
const displayNameOf = ({ state, title }: Box): string => {
  const titleText = title.map(({ text }) => text).join('');
  if (state === undefined) return titleText;
  return isHistory(state) ? `${state.key} (${titleText})` : state.key;
};

const renderState = (box: Box, ids: MermaidIds, indent: string): readonly string[] => {
  const id = ids.get(box.id) ?? '';
  const name = displayNameOf(box);
  if (box.children.length === 0) return renderStateWithText(id, name, box.rows, indent);
  return [
    `${indent}state "${escapeText(name)}" as ${id} {`,
    ...renderChildStates(box, ids, `${indent}  `),
    `${indent}}`,
  ];
};

const renderStateWithText = (id: string, name: string, rows: Box['rows'], indent: string): readonly string[] => [
  `${indent}state "${escapeText(name)}" as ${id}`,
  ...rows.map(({ line }) => `${indent}${id} : ${lineText(line)}`),
];
