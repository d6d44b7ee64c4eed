/** Exports a statechart as a Mermaid state diagram. Mermaid has no tooltips, so each state lists all its details. */
import { type Box, buildChartPlan, isHistory } from './plan.ts';
import type { Statechart, Transition } from './statechart.ts';
import { guardText, stateDetails, triggerText } from './wording.ts';

/** What the renderer needs to know about the whole diagram. */
interface Diagram {
  readonly ids: MermaidIds;
  /** Whether every target of the transition has an arrow. */
  readonly isDrawn: (transition: Transition) => boolean;
}

export const renderMermaid = (chart: Statechart): string => {
  const { root, links } = buildChartPlan(chart, 'DOWN');
  const ids = assignIds(root);
  const arrows = links.map(({ start, end, transitions }) => {
    const labels = transitions.map((transition) =>
      escapeText(`${triggerText(transition)} ${guardText(transition)}`.trim()),
    );
    return `  ${ids.get(start)} --> ${ids.get(end)} : ${[...new Set(labels)].join('<br/>')}`;
  });
  const isDrawn = (transition: Transition): boolean => {
    const arrowCount = links.filter(({ transitions }) => transitions.includes(transition)).length;
    return arrowCount > 0 && arrowCount >= transition.to.length + transition.missing.length;
  };
  // Mermaid allows parallel regions only inside a composite state.
  const render = root.state?.type === 'parallel' ? renderState : renderChildStates;
  return ['stateDiagram-v2', ...render(root, { ids, isDrawn }, '  '), ...arrows].join('\n');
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
  text.replace(/[\s\p{Cc}]+/gu, ' ').replace(/[#;:"<>{}%`\\]/g, (character) => `#${character.charCodeAt(0)};`);

const rowsOf = ({ state }: Box, { isDrawn }: Diagram): readonly string[] =>
  state === undefined
    ? []
    : stateDetails({ ...state, transitions: state.transitions.filter((transition) => !isDrawn(transition)) });

const renderChildStates = (parent: Box, diagram: Diagram, indent: string): readonly string[] => {
  const { ids } = diagram;
  const rows = rowsOf(parent, diagram);
  const isParallel = parent.state?.type === 'parallel';
  const initialBox = parent.children.find(({ state }) => state !== undefined && state.path === parent.state?.initial);
  const id = ids.get(parent.id);
  // A history state is not a region, so it gets no separator.
  const regionsAfterFirst = isParallel ? parent.children.filter(({ state }) => !isHistory(state)).slice(1) : [];
  return [
    // A composite state cannot hold text, so its text goes into an extra state.
    ...(rows.length === 0 ? [] : renderStateWithText(`${id}__text`, 'in every state', rows, indent)),
    ...(initialBox === undefined || isParallel ? [] : [`${indent}[*] --> ${ids.get(initialBox.id)}`]),
    ...parent.children.flatMap((box) => [
      ...(regionsAfterFirst.includes(box) ? [`${indent}--`] : []),
      ...renderState(box, diagram, indent),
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

const renderState = (box: Box, diagram: Diagram, indent: string): readonly string[] => {
  const id = diagram.ids.get(box.id) ?? '';
  const name = displayNameOf(box);
  if (box.children.length === 0) return renderStateWithText(id, name, rowsOf(box, diagram), indent);
  return [
    `${indent}state "${escapeText(name)}" as ${id} {`,
    ...renderChildStates(box, diagram, `${indent}  `),
    `${indent}}`,
  ];
};

const renderStateWithText = (id: string, name: string, rows: readonly string[], indent: string): readonly string[] => [
  `${indent}state "${escapeText(name)}" as ${id}`,
  ...rows.map((row) => `${indent}${id} : ${escapeText(row)}`),
];
