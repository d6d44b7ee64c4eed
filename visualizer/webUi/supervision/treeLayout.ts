/**
 * Lays out a supervision tree from left to right, with children in start order from top to bottom. A supervisor with
 * many children shows its first ones and those that need attention, and one card sums up the rest. In a
 * narrow pane, children are indented below their supervisor instead.
 */
import type { Rect, Size } from '../../chart/geometry.ts';
import { type Branch, isSupervisor } from './branches.ts';

interface CardPosition extends Rect {
  readonly key: string;
  /** The card of the supervisor, to which a line is drawn. */
  readonly parent: Rect | undefined;
}
export type Card = CardPosition &
  (
    | { readonly branch: Branch }
    /** The children of one supervisor that have no card of their own. */
    | { readonly hidden: readonly Branch[]; readonly supervisorId: string }
  );

export interface TreeLayout {
  /** Whether children are below their supervisor rather than to its right. */
  readonly isIndented: boolean;
  /** The cards, parents first. */
  readonly cards: readonly Card[];
  readonly width: number;
  readonly height: number;
}

export interface TreeFilter {
  /** Only branches that match all of these words, and their ancestors, are shown. */
  readonly text: string;
  readonly selectedId: string | undefined;
  /** The number of additional pages of children that the user has opened, by supervisor id. */
  readonly extraPages: ReadonlyMap<string, number>;
}

/** The number of children that a supervisor shows at first, and the number that each further page adds. */
const firstPageSize = 12;
export const pageSize = 50;

/** Sizes in pixels. */
const supervisorSize = { width: 232, height: 50 };
const actorSize = { width: 400, height: 28 };
const actorWidthMin = 240;
const columnsWidthMin = 700;
const columnGap = 40;
const indent = 28;
const rowGap = 8;
const groupGap = 4;
/** A supervisor is centred on its children, but at most this far below the first, so that it stays in view. */
const parentOffsetMax = 340;

/** Ranks how much a subtree needs a card. A rank of 0 means that it may be hidden. */
const urgencyOf = (branch: Branch, selectedId: string | undefined): number => {
  if (branch.id === selectedId) return 3;
  const isDown = branch.status === 'failed' || branch.status === 'restarting';
  const own = branch.incident === 'crashed' || isDown ? 2 : 0;
  return branch.children.reduce((urgency, child) => Math.max(urgency, urgencyOf(child, selectedId)), own);
};

const createMatcher = (text: string): ((branch: Branch) => boolean) => {
  const words = text.toLowerCase().split(/\s+/).filter(Boolean);
  return ({ name, state, status, incident = '' }) =>
    words.every((word) => `${name} ${state} ${status} ${incident}`.toLowerCase().includes(word));
};

/** Removes the branches that neither match nor lead to a match. A matching supervisor keeps its whole subtree. */
const prune = (branch: Branch, matches: (branch: Branch) => boolean): Branch => ({
  ...branch,
  children: branch.children.flatMap((child) => {
    if (matches(child)) return [child];
    const pruned = prune(child, matches);
    return pruned.children.length === 0 ? [] : [pruned];
  }),
});

const splitChildren = ({ id, children: allChildren }: Branch, { selectedId, extraPages }: TreeFilter) => {
  // A removed child has a card only while its crash is recent or it is selected.
  const children = allChildren.filter((child) => child.status !== 'removed' || urgencyOf(child, selectedId) > 0);
  const limit = firstPageSize + pageSize * (extraPages.get(id) ?? 0);
  // A summary card is not worth it for a few children.
  if (children.length <= limit + firstPageSize) return { shown: children, hidden: [] };
  const urgent = children
    .slice(limit)
    .map((child) => ({ child, urgency: urgencyOf(child, selectedId) }))
    .filter(({ urgency }) => urgency > 0)
    .sort((a, b) => b.urgency - a.urgency)
    .slice(0, firstPageSize);
  const shown = new Set([...children.slice(0, limit), ...urgent.map(({ child }) => child)]);
  return { shown: children.filter((child) => shown.has(child)), hidden: children.filter((child) => !shown.has(child)) };
};

/** Moves a supervisor's card down to the middle of its children. */
const centredY = ({ y, height }: Rect, children: readonly Rect[]): number => {
  const first = children[0];
  const last = children.at(-1);
  if (first === undefined || last === undefined) return y;
  const middle = (first.y + first.height / 2 + last.y + last.height / 2) / 2;
  return Math.max(y, Math.min(middle - height / 2, y + parentOffsetMax));
};

export const layOutTree = (root: Branch, filter: TreeFilter, paneWidth: number): TreeLayout => {
  const isIndented = paneWidth < columnsWidthMin;
  const cards: Card[] = [];
  let nextY = 0;
  const actorSizeAt = (x: number): Size => ({
    width: Math.max(actorWidthMin, Math.min(actorSize.width, paneWidth - x)),
    height: actorSize.height,
  });
  const place = (branch: Branch, x: number, parent: Rect | undefined): Rect => {
    const size = isSupervisor(branch) ? supervisorSize : actorSizeAt(x);
    const { shown, hidden } = splitChildren(branch, filter);
    if (shown.length > 0) nextY += groupGap;
    const card = { key: branch.id, branch, parent, x, y: nextY, ...size };
    cards.push(card);
    if (isIndented) nextY += size.height + rowGap;
    // A single actor is moved down, so that the line to it is straight.
    else if (shown.length === 1 && !shown.some(isSupervisor)) nextY += (size.height - actorSize.height) / 2;
    const childX = x + (isIndented ? indent : size.width + columnGap);
    const children = shown.map((child) => place(child, childX, card));
    if (hidden.length > 0) {
      const summary = { key: `more ${branch.id}`, hidden, supervisorId: branch.id, parent: card };
      cards.push({ ...summary, x: childX, y: nextY, ...actorSizeAt(childX) });
      nextY += actorSize.height + rowGap;
    }
    if (!isIndented) card.y = centredY(card, children);
    nextY = Math.max(nextY, card.y + size.height + rowGap) + (shown.length > 0 ? groupGap : 0);
    return card;
  };
  place(filter.text.trim() === '' ? root : prune(root, createMatcher(filter.text)), 0, undefined);
  const width = cards.reduce((right, card) => Math.max(right, card.x + card.width), 0);
  return { isIndented, cards, width, height: nextY };
};

const cornerRadius = 8;

/** Returns the SVG path from a supervisor's card to a child's card. */
export const connectorPath = (parent: Rect, child: Rect, { isIndented }: TreeLayout): string => {
  const from = parent.y + (isIndented ? parent.height : parent.height / 2);
  const to = child.y + child.height / 2;
  const radius = Math.min(cornerRadius, Math.abs(to - from));
  const bend = Math.sign(to - from) * radius;
  const start = isIndented
    ? `M${parent.x + indent / 2} ${from}`
    : `M${parent.x + parent.width} ${from}h${columnGap / 2}`;
  return `${start}V${to - bend}q0 ${bend} ${radius} ${bend}H${child.x}`;
};
