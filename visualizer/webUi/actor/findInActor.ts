/** Searches one actor's statechart and context. Every word of the query must occur, in any order and case. */
import { type Statechart, treeOf } from '../../chart/statechart.ts';

const matchesMax = 25;

const createMatcher = (query: string): ((text: string) => boolean) => {
  const words = query.toLowerCase().split(/\s+/).filter(Boolean);
  return (text) => words.length > 0 && words.every((word) => text.toLowerCase().includes(word));
};

/** Returns the paths of the matching states. Those that match by their own name come first. */
export const findStates = (chart: Statechart, query: string): readonly string[] => {
  const matches = createMatcher(query);
  return treeOf(chart)
    .states.filter(({ path }) => matches(path))
    .sort((a, b) => Number(matches(b.key)) - Number(matches(a.key)))
    .slice(0, matchesMax)
    .map(({ path }) => path);
};

export interface FoundField {
  readonly keys: readonly string[];
  readonly value: unknown;
}

/** Returns the outermost fields whose path and value match. */
export const findFields = (context: unknown, query: string): readonly FoundField[] => {
  const matches = createMatcher(query);
  const found: FoundField[] = [];
  const visit = (value: unknown, keys: readonly string[]): void => {
    if (found.length === matchesMax) return;
    const isContainer = typeof value === 'object' && value !== null;
    if (keys.length > 0 && matches(`${keys.join('.')} ${isContainer ? '' : String(value)}`))
      found.push({ keys, value });
    else if (isContainer) for (const [key, field] of Object.entries(value)) visit(field, [...keys, key]);
  };
  visit(context, []);
  return found;
};
